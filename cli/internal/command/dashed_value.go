package command

import (
	"slices"
	"strings"
)

// orArgument adds to f how to pass Flags[i] as an argument, if the command can take another one there.
func (c *Invocation) orArgument(f *Failure, i int) *Failure {
	value := c.Flags[i]
	at := value.after - len(c.Path)
	if _, most := Arity(c.Command); c.Help || at < 0 || len(c.Rest)+len(value.typed) > most {
		return f
	}
	words := append([]string{ProgramName}, c.Path...)
	words = append(words, c.Rest[:at]...)
	for j, other := range c.Flags {
		if j != i {
			words = append(words, other.typed...)
		}
	}
	words = slices.Concat(words, []string{"--"}, value.typed, c.Rest[at:])
	for j, word := range words {
		words[j] = shellWord(abridged(word))
	}
	f.Details = append(f.Details, "if "+abridged(value.Written)+" is a value, write -- before it: "+strings.Join(words, " "))
	return f
}

// abridged returns the beginning of a long word, such as a private key in PEM format.
func abridged(word string) string {
	const most = 100
	line, _, more := strings.Cut(word, "\n")
	if !more && len(line) <= most {
		return word
	}
	return strings.ToValidUTF8(line[:min(len(line), most)], "") + "..."
}

// shellWord quotes a word for a POSIX shell, if necessary.
func shellWord(word string) string {
	if word != "" && !strings.ContainsAny(word, " \t\"'\\$`&|;<>(){}[]*?!#~") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
