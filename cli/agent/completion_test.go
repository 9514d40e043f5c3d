package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// zshCompletes types its argument and a tab into an interactive zsh, and prints the resulting line.
const zshCompletes = `zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell 'autoload -Uz compinit; compinit -u -D; source <(agent completion zsh); show() { print "\nLINE $BUFFER END"; }; zle -N show; bindkey "^X" show; print REA""DY'
zpty -r shell said '*READY*'
zpty -w -n shell "$1"$'\t\C-X'
zpty -r shell said '*LINE agent*END*'
print -r -- "${said##*LINE }"
zpty -d shell`

func TestShellsCompleteWithinQuotes(t *testing.T) {
	t.Parallel()
	path := "PATH=" + programs.Folder(t, "agent") + ":" + os.Getenv("PATH")
	for shell, args := range map[string][]string{
		"zsh":  {"-f", "-c", zshCompletes, "zsh"},
		"fish": {"--no-config", "-c", "agent completion fish | source; complete -C $argv[1]"},
	} {
		t.Run(shell, func(t *testing.T) {
			testutil.Tool(t, shell)
			for _, typed := range []string{"gateway/routes/shop 'path=/a,pathRem", `'gateway/routes/shop' "path=/a,pathRem`, "gateway/routes/shop path=/a,pathRem"} {
				cmd := exec.Command(shell, append(args, "agent config set "+typed)...)
				cmd.Env = append(os.Environ(), path, "HOME="+t.TempDir())
				out, err := cmd.CombinedOutput()
				if got := string(out); err != nil || !strings.Contains(got, "path=/a,pathRemovePrefix=") || strings.Contains(got, `\`) {
					t.Errorf("%s: got %q, %v", typed, got, err)
				}
			}
		})
	}
}
