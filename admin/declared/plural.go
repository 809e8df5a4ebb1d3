package declared

import "strconv"

// count formats a number with a singular or plural noun: "1 partition", "2 partitions".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}
