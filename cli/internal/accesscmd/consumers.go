package accesscmd

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/gateway/analysis"
	"grapevine/gateway/auth/credentials"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

var Consumers = command.Command{Name: "consumers", OnNode: true, Usage: "manage the clients of routes: their API keys, passwords and usage", Subcommands: append([]command.Command{
	{
		Name: "key", Usage: "create an API key for a consumer, and print it", ArgsUsage: "NAME",
		Description: "The cluster stores only the hash of the key, so it can't be shown again. The previous key stays valid until you create\n" +
			"another one, so that clients can switch to the new key. Routes require keys if credentials.apiKey is set.\n" +
			"--route and --tenant also apply to the consumer's previous key and its password. A consumer of a configuration\n" +
			"file is copied to the store first, and no longer read from the file.",
		Flags: []command.Flag{
			command.WaitFlag,
			routeFlag,
			tenantFlag,
		},
		Changes: true,
		Run:     runConsumerKey,
	},
	{
		Name: "password", Usage: "set the password of a consumer", ArgsUsage: "NAME",
		Description: "The password is read from the standard input, or from --password-file. Routes require it if credentials.basic is set.\n" +
			"A consumer of a configuration file is copied to the store first, and no longer read from the file.",
		Flags: []command.Flag{
			command.WaitFlag,
			routeFlag,
			tenantFlag,
			{Name: "password-file", Usage: "read the password from `FILE`"},
		},
		Changes: true,
		Run:     runConsumerPassword,
	},
}, customerCommands...)}

var (
	routeFlag = command.Flag{
		Name: "route", Repeated: true,
		Usage: "replace the consumer's routes with `ID`, which may end with *, or be * for all; may be repeated; required for a new consumer",
	}
	tenantFlag = command.Flag{
		Name:  "tenant",
		Usage: "bind the consumer to the tenant `ID`, or let it use all with *; required for a new consumer while tenancy has the resolver claim",
	}
)

func runConsumerKey(s *command.Session) error {
	key := rand.Text()
	sum := sha256.Sum256([]byte(key))
	var before, after string // the consumer's routes
	ended, isTemporary := 0, false
	w, err := changeConsumer(s, func(consumer *spec.Consumer) {
		if len(consumer.Keys) > 0 || consumer.Password != "" {
			before = routeNames(consumer.Routes)
		}
		if n := len(consumer.Keys); n > 1 {
			consumer.Keys = consumer.Keys[n-1:]
			ended = n - 1
		}
		consumer.Keys = append(consumer.Keys, spec.TokenHash(hex.EncodeToString(sum[:])))
		isTemporary = analysis.MarkIssued(consumer)
		setScope(s, consumer)
		after = routeNames(consumer.Routes)
	})
	if err != nil {
		return err
	}
	s.SayNotices(w.Notices)
	s.Say("%s has a new key; the previous key, if any, stays valid", w.Key)
	if isTemporary {
		s.Say("notice: the files of its manager list its keys, so the next deployment ends this one unless you add the hash %x there", sum)
	}
	if ended > 0 {
		s.Say("notice: this has ended %s, because a consumer keeps only its previous key beside the new one; clients with the oldest can no longer use it", command.Plural(ended, "older key"))
	}
	s.Say("it may use %s%s", after, command.When(before != "" && before != after, "; before, it could use "+before))
	return s.PrintLine(map[string]string{"key": key}, key)
}

func runConsumerPassword(s *command.Session) error {
	password, err := readPassword(s, s.String("password-file"))
	if err != nil {
		return err
	}
	hash, err := credentials.HashPassword(password)
	if err != nil {
		return command.UsageError("consumers password: %v", err)
	}
	var routes []spec.RoutePattern
	w, err := changeConsumer(s, func(consumer *spec.Consumer) {
		consumer.Password = spec.PasswordHash(hash)
		setScope(s, consumer)
		routes = consumer.Routes
	})
	if err != nil {
		return err
	}
	s.SayNotices(w.Notices)
	s.Say("%s has a new password", w.Key)
	if len(routes) == 0 {
		s.Say("it opens all routes with basic authentication; to narrow that, run: agent config set --merge %s routes=ID", w.Key)
	} else {
		s.Say("it may use %s", routeNames(routes))
	}
	return s.PrintResult(w, w.Key)
}

// setScope applies routeFlag and tenantFlag.
func setScope(s *command.Session, consumer *spec.Consumer) {
	if routes := s.StringSlice("route"); len(routes) > 0 {
		consumer.Routes = xslices.Map(routes, func(route string) spec.RoutePattern { return spec.RoutePattern(route) })
	}
	consumer.Tenant = cmp.Or(spec.ConsumerTenant(s.String("tenant")), consumer.Tenant)
}

// checkScopeOfNew returns an error unless the flags say what a new consumer may use. Otherwise its key would also open the routes and
// tenants that are added later.
func checkScopeOfNew(s *command.Session, needsTenant bool) error {
	var missing []string
	if len(s.StringSlice("route")) == 0 {
		missing = append(missing, "--route ID, or --route '*' for all routes, also later ones")
	}
	if needsTenant && s.String("tenant") == "" {
		missing = append(missing, "--tenant ID, or --tenant '*' for all tenants")
	}
	if missing == nil {
		return nil
	}
	return command.UsageError("consumer %q is new, so it needs %s", s.Arg(), strings.Join(missing, "; and "))
}

// readPassword reads a password from a file, or from the standard input if name is empty. A line break at the end is
// not part of the password.
func readPassword(s *command.Session, name string) (password []byte, err error) {
	if name != "" {
		password, err = userinput.ReadFile(name, userinput.Credential)
	} else {
		password, err = userinput.ReadAll(s.Stdin, userinput.Credential)
	}
	if err != nil {
		return nil, command.UsageError("consumers password: %v", err)
	}
	password = bytes.TrimRight(userinput.AsUTF8(password), "\r\n")
	if len(password) == 0 { // blanks may be meant
		return nil, command.UsageError("consumers password: the password is empty")
	}
	return password, nil
}

// routeNames describes the routes that a consumer may use.
func routeNames(routes []spec.RoutePattern) string {
	if len(routes) == 0 || slices.Contains(routes, "*") {
		return "all routes"
	}
	return "the routes " + strings.Join(xslices.Strings(routes), ", ")
}

// changeConsumer changes or creates a consumer. A consumer from a configuration file is copied first, because the key
// in the store replaces the one in the file. changeConsumer fails if someone else changes the consumer in the meantime.
func changeConsumer(s *command.Session, change func(*spec.Consumer)) (w api.Written, err error) {
	r, err := s.WriteTo(endpoint.PutKey, "gateway/consumers/"+s.Arg())
	if err != nil {
		return w, err
	}
	var consumer spec.Consumer
	inFile := false // rather than in the store
	var now api.Envelope
	read := command.DetailRequest(r.Key)
	read.Query.Set("file", "1")
	err = s.Fetch(read, &now)
	switch {
	case command.IsNotFound(err):
		if err := checkScopeOfNew(s, command.AsFailure(err).NeedsTenant); err != nil {
			return w, err
		}
		r.Header.Set("If-None-Match", "*")
	case err != nil:
		return w, err
	default:
		decoded, err := spec.DecodeStored(r.Key, now.Value)
		if err != nil {
			return w, command.Faulty(r.Key, err)
		}
		consumer = *decoded.Value.(*spec.Consumer)
		inFile = now.Version == 0
		if inFile {
			r.Header.Set("If-None-Match", "*")
		} else {
			r.Header.Set("If-Match", `"`+now.ModRev+`"`)
		}
	}
	change(&consumer)
	if !consumer.IsEnabled() || consumer.IsExpired(time.Now()) {
		s.Say("notice: %s is disabled or has expired, so its requests are refused; change enabled or expires", r.Key)
	}
	r.Body = spec.Encode(&consumer)
	if err = s.Fetch(r, &w); err == nil && inFile {
		s.Say("notice: %s now replaces the consumer of the configuration file: its keys, password and routes were copied, and changes in the file no longer have an effect", w.Key)
	}
	return w, err
}
