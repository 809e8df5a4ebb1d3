package jsonschema

import (
	"encoding/json"
	"math/big"
	"strconv"
	"strings"
)

// decimal represents a JSON number exactly, as digits × 10^exponent. digits has no trailing zeros, unless it is 0.
type decimal struct {
	digits   *big.Int
	exponent int
}

// maxDigits limits the number of significant digits and the exponent. It is far above the precision of other JSON implementations.
const maxDigits = 1000

func parseDecimal(n json.Number) decimal {
	digits, exponent := string(n), 0
	if i := strings.IndexAny(digits, "eE"); i >= 0 {
		exponent, _ = strconv.Atoi(digits[i+1:]) // On overflow, Atoi returns the largest or smallest int.
		exponent, digits = max(-maxDigits, min(exponent, maxDigits)), digits[:i]
	}
	digits, minus := strings.CutPrefix(digits, "-")
	whole, fraction, _ := strings.Cut(digits, ".")
	digits, exponent = strings.TrimLeft(whole+fraction, "0"), exponent-len(fraction)
	if len(digits) > maxDigits {
		digits, exponent = digits[:maxDigits], exponent+len(digits)-maxDigits
	}
	short := strings.TrimRight(digits, "0")
	d := decimal{new(big.Int), exponent + len(digits) - len(short)}
	if _, ok := d.digits.SetString(short, 10); !ok || d.exponent < -2*maxDigits {
		return decimal{new(big.Int), 0}
	}
	if minus {
		d.digits.Neg(d.digits)
	}
	return d
}

// String returns a canonical form, which is the same for equal numbers.
func (d decimal) String() string { return d.digits.String() + "e" + strconv.Itoa(d.exponent) }

func (d decimal) isInteger() bool { return d.exponent >= 0 }

// aligned returns the digits of both numbers, scaled to a common exponent.
func (d decimal) aligned(other decimal) (a, b *big.Int) {
	shifted := func(d decimal, to int) *big.Int {
		by := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(min(d.exponent-to, 4*maxDigits))), nil)
		return by.Mul(by, d.digits)
	}
	minExponent := min(d.exponent, other.exponent)
	return shifted(d, minExponent), shifted(other, minExponent)
}

func (d decimal) compare(other decimal) int {
	a, b := d.aligned(other)
	return a.Cmp(b)
}

func (d decimal) multipleOf(other decimal) bool {
	a, b := d.aligned(other)
	return b.Sign() == 0 || a.Rem(a, b).Sign() == 0
}
