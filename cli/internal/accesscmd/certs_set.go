package accesscmd

import (
	"encoding/json"
	"os"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/cli/internal/configcmd"
	"grapevine/gateway/certs"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

var certsSet = command.Command{
	Name: "set", OnNode: true, Usage: "store a certificate for all nodes", ArgsUsage: "NAME",
	Description: "The private key is encrypted in the store, and can't be shown again. A certificate with the same name is replaced. Open\n" +
		"connections continue. The files can be PEM, DER, PKCS#7 or PKCS#12, and one file can contain both the certificate and\n" +
		"the key. --cert can also be a directory with the files of one certificate.",
	Flags: slices.Concat(command.WriteFlags, []command.Flag{
		{Name: "cert", Repeated: true, Usage: "read the certificate, and the intermediate certificates, from `FILE` or a directory"},
		{Name: "key", Usage: "read the private key from `FILE`; not needed if it is in the other file"},
		{Name: "password-file", Usage: "read the password of an encrypted key or a PKCS#12 file from `FILE`"},
		{Name: "default", Usage: "use this certificate for clients that send no host name, or a name without a certificate"},
		{Name: "backends-only", Usage: "never offer this certificate to clients, because clusters present it to their backends"},
		{Name: "strict", Usage: "write nothing if the node has a notice, such as that a host loses its valid certificate"},
	}),
	Run: runCertsSet,
}

func runCertsSet(s *command.Session) error {
	r, err := s.WriteTo(endpoint.PatchKey, plan.CertificatePrefix+s.Arg())
	if err != nil {
		return err
	}
	certificate, notices, err := readCertificate(s)
	for _, notice := range notices {
		s.Say("notice: %s", notice)
	}
	if err != nil {
		return err
	}
	chain, key, err := certificate.PEM()
	if err != nil {
		return err
	}
	value := map[string]any{"cert": string(chain), "key": string(key)}
	if s.IsSet("default") { // otherwise a renewal keeps the setting
		value["default"] = s.Bool("default")
	}
	if s.IsSet("backends-only") {
		value["backendsOnly"] = s.Bool("backends-only")
	}
	if r.Body, err = json.Marshal(value); err != nil {
		return err
	}
	var w api.Written
	err = s.Write(r, &w)
	mayCreate := s.String("cas") == "" || s.String("cas") == "0"
	if command.IsNotFound(err) && mayCreate {
		r.Endpoint = endpoint.PutKey.For(r.Key)
		err = s.Write(r, &w)
	}
	if err != nil {
		return err
	}
	s.SayNotices(xslices.Without(w.Notices, func(f spec.Fault) bool { return f.Field == "cert" })) // those are printed above
	if err := s.PrintResult(w, w.Key); err != nil {
		return err
	}
	if w.DryRun {
		s.Say("this was a dry run: nothing was written")
		return nil
	}
	s.Say("%s: certificate for %s, until %s", w.Key, strings.Join(certificate.Hosts(), ", "), certificate.TLS.Leaf.NotAfter.UTC().Format("2006-01-02"))
	return s.Receipt(w.Rev, w.Applied)
}

// readCertificate reads the files that the flags name.
func readCertificate(s *command.Session) (*certs.Certificate, []string, error) {
	names := s.StringSlice("cert")
	if len(names) == 0 {
		return nil, nil, command.UsageError("certs set: --cert is missing")
	}
	if key := s.String("key"); key != "" {
		names = append(names, key)
	}
	password := s.String("password-file")
	for _, name := range append(slices.Clip(names), password) { // a wrong path is a mistake in the command
		info, err := os.Stat(name)
		switch {
		case name == "":
		case err != nil:
			return nil, nil, command.UsageError("%v", err)
		case info.Size() > userinput.Credential && !info.IsDir():
			return nil, nil, command.UsageError("%s: %v", name, &userinput.TooLargeError{Limit: userinput.Credential})
		}
	}
	certificate, notices, err := certs.ReadFiles(names, password)
	if err != nil {
		return nil, notices, command.Invalid("%v", err)
	}
	return certificate, notices, nil
}

var certsDelete = command.Command{
	Name: "delete", OnNode: true, Usage: "delete a certificate from all nodes", ArgsUsage: "NAME",
	Description: "New connections receive another certificate for the host, or the default one.",
	Flags:       command.WriteFlags,
	Run: func(s *command.Session) error {
		r, err := s.WriteTo(endpoint.DeleteKey, plan.CertificatePrefix+s.Arg())
		if err != nil {
			return err
		}
		return configcmd.DeleteKey(s, r)
	},
}
