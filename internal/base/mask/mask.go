// Package mask recognizes text that looks like a random token, and overwrites it. It is a heuristic: it misses short
// secrets and secrets that look like words.
package mask

// minLength is the length of the shortest token. It corresponds to 64 bits in hexadecimal digits.
const minLength = 16

// IsToken reports whether a word is long, and has more digits or capitals than names usually have. Percent escapes
// don't count.
func IsToken(word []byte) bool {
	length, digits, capitals := 0, 0, 0
	for i := 0; i < len(word); i++ {
		length++
		switch c := word[i]; {
		case c == '%':
			i += 2
		case '0' <= c && c <= '9':
			digits++
		case 'A' <= c && c <= 'Z':
			capitals++
		}
	}
	return length >= minLength && (digits >= 3 || 4*(digits+capitals) > length)
}

// Overwrite replaces digits with 0, and letters with a or A. It keeps punctuation and percent escapes, so that the word
// still matches a pattern for its format.
func Overwrite(word []byte) {
	for i := 0; i < len(word); i++ {
		switch c := word[i]; {
		case c == '%':
			i += 2
		case '0' <= c && c <= '9':
			word[i] = '0'
		case 'A' <= c && c <= 'Z':
			word[i] = 'A'
		case 'a' <= c && c <= 'z':
			word[i] = 'a'
		}
	}
}
