package configcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/kubeimport"
	"grapevine/cli/internal/importer/nginx"
	"grapevine/cli/internal/importer/traefik"
	"grapevine/cli/internal/importer/yarp"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

var Import = command.Command{
	Name: "import", Usage: "convert the configuration of nginx, Traefik or YARP, or Kubernetes manifests, without an agent", ArgsUsage: "[FILE...]",
	Description: "Prints a file for agent run --config or agent config apply. Each setting that is not converted is reported with its line.\n" +
		"If such a setting may restrict access, its route is closed: it responds with 403 until you complete it.\n" +
		"Give all files together, including Traefik's static file. For YARP, later files override earlier ones. - is the standard input.\n" +
		"For kubernetes, it shows what the controller would generate from Ingresses and Gateways of any class. Give their Services too.",
	Flags: []command.Flag{
		{Name: "file", Repeated: true, Aliases: []string{"f"}, Usage: "read `FILE|DIR`, like an argument; a directory only for traefik and kubernetes; may be repeated"},
		{Name: "from", Usage: "`PRODUCT` that the files are for: nginx, traefik, yarp or kubernetes"},
		{Name: "own-addresses", Usage: "give each Gateway an address, as agent run --kubernetes-addresses does, instead of the chart's shared address"},
		{
			Name: "entry-point", Repeated: true,
			Usage: "convert only the routers of Traefik's entry point `NAME`, for the default listeners; default: " + strings.Join(traefik.DefaultEntryPoints(), ", ") + ", and others become named listeners",
		},
	},
	Run: runConfigImport,
}

func runConfigImport(s *command.Session) error {
	convert, err := converterFor(s)
	if err != nil {
		return err
	}
	inputs, err := readImported(s)
	if err != nil {
		return err
	}
	return untilInterrupted(s.Context, func() func() error {
		converted, err := importFiles(convert, inputs)
		if err != nil {
			return func() error { return err }
		}
		return func() error { return converted.print(s) }
	})
}

// imported is a converted and checked configuration.
type imported struct {
	*importer.Result
	text     []byte       // the converted file, as YAML
	file     *spec.File   // text, parsed again
	findings []spec.Fault // what the linter says about it
}

// importFiles converts the inputs, and validates and lints the result.
func importFiles(convert func([]spec.Input) (*importer.Result, error), inputs []spec.Input) (*imported, error) {
	result, err := convert(inputs)
	if err != nil {
		return nil, command.Faulty(names(inputs), err)
	}
	text, file, stricter, err := ImportedFile(result)
	if err != nil {
		return nil, err
	}
	converted := &imported{result, text, file, append(stricter, gateway.LintFile(file)...)}
	for i := range converted.findings {
		converted.findings[i].File = "" // the user has no file with these positions yet
	}
	return converted, nil
}

// ImportedFile returns the file for a conversion, as YAML and parsed.
//
// In other gateways, a route inherits nothing, so it gets an exception where a path is protected here. stricter has a notice for each
// route that still inherits.
func ImportedFile(result *importer.Result) (text []byte, file *spec.File, stricter []spec.Fault, err error) {
	if text, file, err = renderImported(result); err != nil {
		return nil, nil, nil, err
	}
	inherited := gateway.InheritedInFile(file)
	if len(inherited) > 0 {
		addExceptions(result.Values, file, inherited)
		if text, file, err = renderImported(result); err != nil {
			return nil, nil, nil, err
		}
		inherited = gateway.InheritedInFile(file)
	}
	for _, each := range inherited {
		each.Problem = "is stricter than its source: " + each.Problem
		if len(stricter) == 0 || stricter[len(stricter)-1].Key != each.Key {
			stricter = append(stricter, each.Fault)
		}
	}
	return text, file, stricter, nil
}

func renderImported(result *importer.Result) (text []byte, file *spec.File, err error) {
	if text, err = importedText(result); err != nil {
		return nil, nil, err
	}
	if file, err = checkImported(text); err != nil {
		return nil, nil, command.Faulty("converted file", err)
	}
	return text, file, nil
}

func (result *imported) print(s *command.Session) error {
	if _, err := s.Stdout.Write(result.text); err != nil {
		return err
	}
	for _, notice := range result.Notices {
		s.Say("notice: %s", notice)
	}
	s.SayNotices(result.findings)
	s.Say("converted: %s, %s", command.Plural(len(result.file.Routes), "route"), command.Plural(len(result.file.Clusters), "cluster"))
	if len(result.Closed) > 0 {
		s.Say("closed with 403 until you complete them: %s", strings.Join(result.Closed, ", "))
	}
	for _, line := range result.Summary {
		s.Say("%s", line)
	}
	return nil
}

// readImported reads the files to convert. A directory is ambiguous for nginx, whose files include each other, and for
// YARP, whose files are for different environments and override each other.
func readImported(s *command.Session) ([]spec.Input, error) {
	paths := append(s.StringSlice("file"), s.Args().Slice()...)
	if len(paths) == 0 {
		return nil, command.UsageError("config import: give files with -f, or as arguments")
	}
	switch strings.ToLower(s.String("from")) {
	case "traefik":
		return readInputs(s.Program, paths, ".toml")
	case "nginx", "yarp":
		if i := slices.IndexFunc(paths, isDirectory); i >= 0 {
			return nil, command.Invalid("%s: is a directory: give its files, as %s", paths[i], filepath.Join(paths[i], "*"))
		}
	}
	return readInputs(s.Program, paths)
}

// converterFor returns the function that converts the files of the product in --from, or a usage error if the flags don't fit it.
func converterFor(s *command.Session) (func([]spec.Input) (*importer.Result, error), error) {
	switch from := strings.ToLower(s.String("from")); {
	case s.IsSet("output"):
		return nil, command.UsageError("config import: --output can't be used, because the result is always a YAML file")
	case s.IsSet("own-addresses") && from != "kubernetes":
		return nil, command.UsageError("config import: --own-addresses needs --from kubernetes")
	case from == "traefik":
		names := strings.FieldsFunc(strings.Join(s.StringSlice("entry-point"), ","), func(r rune) bool { return r == ',' })
		return func(inputs []spec.Input) (*importer.Result, error) {
			return traefik.Convert(inputs, traefik.Options{EntryPoints: names, Getenv: os.Getenv})
		}, nil
	case from != "yarp" && from != "nginx" && from != "kubernetes":
		return nil, command.UsageError("config import: give --from yarp or --from traefik, or --from nginx or --from kubernetes; for other gateways, see docs/guides/migrate.md")
	case s.IsSet("entry-point"):
		return nil, command.UsageError("config import: --entry-point needs --from traefik")
	case from == "kubernetes":
		return func(inputs []spec.Input) (*importer.Result, error) {
			return kubeimport.Convert(inputs, s.Bool("own-addresses"))
		}, nil
	case from == "nginx":
		return nginx.Convert, nil
	}
	return yarp.Convert, nil
}

// checkImported validates a converted file. It loads no gateway, because that would start the health checks of the file.
func checkImported(text []byte) (*spec.File, error) {
	file, err := spec.ParseFiles(spec.Input{Name: "converted file", Data: text})
	if err != nil {
		return nil, err
	}
	p := plan.New(nil, file, kv.View{}, plan.Environment{LastGood: func(kv.Key) *plan.Version { return nil }})
	if faults := p.StaticFaults(); len(faults) > 0 {
		return nil, faults
	}
	return file, nil
}

// importedText returns the result as YAML. The notices are comments at its top, so that reviewers of the file see them.
func importedText(result *importer.Result) ([]byte, error) {
	var text []byte
	for _, notice := range result.Notices {
		text = fmt.Appendf(text, "# %s\n", notice)
	}
	sections := map[string]any{}
	for key, data := range result.Values {
		value, err := fileValue(api.Envelope{Key: key, Value: data})
		if err != nil {
			return nil, err
		}
		_, section, id := splitKey(key)
		entries, _ := sections[section].(map[string]any)
		importer.Put(&entries, id, value)
		sections[section] = entries
	}
	if result.Certificates != nil {
		var files []any
		for _, f := range result.Certificates {
			files = append(files, map[string]any{"cert": f.Cert, "key": f.Key})
		}
		sections["certificates"] = files
	}
	return command.AppendYAML(text, sections), nil
}
