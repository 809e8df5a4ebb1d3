#!/usr/bin/env bash
# Writes the stores in unusual/ from the output of make.sh. Go supports neither Brainpool curves nor DSA keys.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
rm -rf unusual && mkdir unusual && cd unusual
root() { openssl req -x509 -newkey ec -pkeyopt "ec_paramgen_curve:$2" -nodes -days 36500 -subj "/CN=$1" -set_serial "$3" -keyout /dev/null -out "$1.crt"; }
root negative P-256 -4711
root brainpool brainpoolP256r1 1
cp ../ca.pem ca.crt
cat brainpool.crt ca.crt negative.crt > bundle.pem
cat ../keys.pem brainpool.crt > keys-extra.pem

encrypt() { { openssl pkcs8 -topk8 -provider legacy -provider default -in ../keys.pem -passout pass:secret "${@:2}"; openssl x509 -in ../keys.pem; } > "$1"; }
encrypt keys-md5-des.pem -v1 PBE-MD5-DES
encrypt keys-rc4.pem -v1 PBE-SHA1-RC4-128
encrypt keys-sha512.pem -v2 aes-128-cbc -v2prf hmacWithSHA512
encrypt keys-long-password.pem -v1 PBE-SHA1-3DES -passout "pass:a password that is longer than one block of SHA-1"

for name in brainpool ca negative; do keytool -importcert -noprompt -alias $name -file $name.crt -keystore bundle.jks -storetype jks -storepass secret; done
convert() { keytool -importkeystore -srckeystore "$1" -srcstorepass secret -destkeystore "$2" -deststoretype pkcs12 -deststorepass secret "${@:3}"; }
passwordless=(-J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE -J-Dkeystore.pkcs12.macAlgorithm=NONE)
convert bundle.jks bundle.p12
convert bundle.jks bundle-rc2.p12 -J-Dkeystore.pkcs12.legacy
convert bundle.jks bundle-sha224.p12 -J-Dkeystore.pkcs12.macAlgorithm=HmacPBESHA224
convert bundle.jks bundle-passwordless.p12 "${passwordless[@]}"
convert ../keys.jks keys-passwordless.p12 "${passwordless[@]}"
cp ../keys.jks keys-dsa.jks
keytool -genkeypair -alias old -keyalg DSA -dname CN=old -validity 36500 -keystore keys-dsa.jks -storepass secret -keypass secret
convert keys-dsa.jks keys-dsa.p12
rm -- *.crt
