package cli

import (
	"net"
	"os"
	"strconv"
	"strings"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent"
	"grapevine/agent/identity"
	"grapevine/cli/internal/command"
)

// clusterConfig reads the settings of the cluster. The agent checks their combination.
func clusterConfig(c *urfave.Context, config *agent.Config) (err error) {
	config.TokenFile = setting(c, "token-file")
	config.KeepSecret, config.KeepEdgeToken = setting(c, "keep-secret"), setting(c, "keep-edge-token")
	config.Advertise = setting(c, "advertise")
	config.Voter = setting(c, "voter")
	if config.Join, err = joinSetting(c); err != nil {
		return err
	}
	if text := setting(c, "bootstrap-expect"); text != "" {
		if config.BootstrapExpect, err = strconv.Atoi(text); err != nil || config.BootstrapExpect < 1 {
			return command.UsageError("--bootstrap-expect %q: not a number of nodes, like 3", text)
		}
	}
	if config.Adopt, err = boolSetting(c, "adopt"); err != nil {
		return err
	}
	if config.LeaveOnStop, err = boolSetting(c, "leave-on-stop"); err != nil {
		return err
	}
	config.Insecure, err = boolSetting(c, "insecure")
	return err
}

// joinSetting parses --join: a join token, or addresses.
func joinSetting(c *urfave.Context) ([]string, error) {
	join := commaWords(c.StringSlice("join")...)
	if len(join) == 0 {
		join = commaWords(os.Getenv(command.EnvVariable("join")))
	}
	for _, part := range join {
		if !strings.HasPrefix(part, identity.TokenPrefix) && !isHostPort(part) {
			return nil, command.UsageError("--join %q: neither a join token nor host:port", identity.WithoutSecret(part))
		}
	}
	return join, nil
}

// commaWords splits words at commas, and drops empty parts.
func commaWords(words ...string) []string {
	var parts []string
	for _, word := range words {
		for part := range strings.SplitSeq(word, ",") {
			if part = strings.TrimSpace(part); part != "" {
				parts = append(parts, part)
			}
		}
	}
	return parts
}

func isHostPort(address string) bool {
	host, port, err := net.SplitHostPort(address)
	n, portErr := strconv.ParseUint(port, 10, 16)
	return err == nil && portErr == nil && host != "" && n > 0
}
