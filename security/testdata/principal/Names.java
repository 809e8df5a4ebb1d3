import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import javax.security.auth.x500.X500Principal;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/** Writes apache-names.tsv: what Java and Apache Kafka make of subjects and of mapping rules. */
public class Names {
    static final List<String> names = new ArrayList<>();

    static String b64(String s) { return Base64.getEncoder().encodeToString(s.getBytes(StandardCharsets.UTF_8)); }

    static void subject(byte[] der) {
        String name = new X500Principal(der).getName();
        names.add(name);
        System.out.println("subject\t" + Base64.getEncoder().encodeToString(der) + "\t" + b64(name));
    }

    static void subject(String name) { subject(new X500Principal(name).getEncoded()); }

    /** An element of DER with fewer than 128 bytes. */
    static byte[] element(int tag, byte[]... parts) {
        int size = 0;
        for (byte[] p : parts) size += p.length;
        byte[] out = new byte[size + 2];
        out[0] = (byte) tag;
        out[1] = (byte) size;
        int at = 2;
        for (byte[] p : parts) {
            System.arraycopy(p, 0, out, at, p.length);
            at += p.length;
        }
        return out;
    }

    /** A name of one attribute, 2.5.4.type, whose value has any tag. */
    static byte[] name(int type, int tag, byte[] value) {
        return element(0x30, element(0x31, element(0x30, element(0x06, new byte[] {0x55, 0x04, (byte) type}), element(tag, value))));
    }

    static void rule(String rules, String name) {
        String result;
        try {
            result = SslPrincipalMapper.fromRules(rules).getName(name);
        } catch (SslPrincipalMapper.NoMatchingRule e) {
            result = "!none";
        } catch (IllegalArgumentException e) {
            result = "!invalid";
        } catch (Exception e) {
            result = "!" + e;
        }
        System.out.println("rule\t" + b64(rules) + "\t" + b64(name) + "\t" + b64(result));
    }

    public static void main(String[] args) {
        for (String name : new String[] {
            "CN=Duke,OU=ServiceUsers,O=Org,C=US", "CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "CN=broker-1.example.com",
            "UID=duke,DC=example,DC=com", "STREET=Main 1,L=Town,CN=x", "EMAILADDRESS=a@b.example,CN=mail", "SERIALNUMBER=17,CN=box",
            "T=Dr,SURNAME=Duke,GIVENNAME=J,CN=title", "CN=Böqüárd,O=Größe", "CN=日本,O=東京", "CN=\\ a b\\ ,O=x", "CN=\\  two\\  ,O=x",
            "CN=\"Tkac, Adam\",OU=ITZ,DC=geodis,DC=cz", "CN=a\\+b\\=c\\<d\\>e\\#f\\;g\\\"h\\\\i", "CN=\\#sharp,O=in the #middle", "CN=a+OU=b,O=c",
            "OU=b+CN=a+UID=u,O=c", "CN=,O=empty", "CN=a/b,O=it's", "1.2.3.4=own,CN=x", "",
        }) {
            subject(name);
        }
        byte[] text = "a b,c".getBytes(StandardCharsets.UTF_8);
        for (int tag : new int[] {0x0c, 0x13, 0x14, 0x16, 0x1b, 0x1e, 0x12, 0x1a}) subject(name(3, tag, text));
        subject(name(3, 0x0c, "\0nul\0".getBytes(StandardCharsets.UTF_8)));
        subject(name(3, 0x0c, "\r\nlines\n".getBytes(StandardCharsets.UTF_8)));
        subject(name(3, 0x0c, "   ".getBytes(StandardCharsets.UTF_8)));
        subject(name(3, 0x1e, "ab".getBytes(StandardCharsets.UTF_16BE)));

        for (String rules : new String[] {
            "DEFAULT", "", " , ,", "default", "DEFAULT/L", "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, DEFAULT",
            "RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,DEFAULT", "RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U",
            "RULE:CN=(.*?),OU=ServiceUsers.*/$1", "rule:.*/x/", "RULE:.*/x/LU", "RULE:.*/x/L/U", "RULE:.*/L", ",,RULE:.*/x/,,",
            "RULE:^CN=((\\\\, *|\\w)+)(,.*|$)/$1/,DEFAULT", "RULE:(.*)/$1x/", "RULE:CN=([^,]*).*/$1$2/", "RULE:CN=([^,]*).*/$12/", "RULE:CN=([^,]*).*/\\$1/",
            "RULE:CN=([^,]*)(,OU=([^,]*))?.*/$1@$3/", "RULE:.*/a\\/b/U", "RULE:CN=(a|b|D)(.*?)/[$1]$2/,DEFAULT", "RULE:CN=([^,]+).*/$0/",
        }) {
            for (String name : names) rule(rules, name);
        }
    }
}
