package grapevine

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

var (
	codeBlock    = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation  = regexp.MustCompile(`[^\pL\pN _-]`)
	// namedPage matches the path of a page in a message or a comment.
	namedPage = regexp.MustCompile(`(?:^|[^\w/.-]|\.\./)(docs/[\w/-]+\.md(?:#[\w-]*\w)?)`)
)

// Every link of a page, and every page that another file names, leads to an existing file and heading.
func TestLinks(t *testing.T) {
	testutil.UsesSources(t)
	out, err := exec.Command("git", "ls-files", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		testutil.Missing(t, "git can't list the files: %v", err)
	}
	anchors := map[string][]string{} // by page
	for _, file := range strings.Fields(string(out)) {
		text, err := os.ReadFile(file)
		if err != nil { // it was deleted
			continue
		}
		for line := range strings.Lines(string(text)) {
			if !strings.Contains(line, "docs/") { // the expression would take seconds for all lines
				continue
			}
			for _, found := range namedPage.FindAllStringSubmatch(line, -1) {
				checkLink(t, anchors, file, found[1])
			}
		}
		if !strings.HasSuffix(file, ".md") {
			continue
		}
		for _, found := range markdownLink.FindAllSubmatch(codeBlock.ReplaceAll(text, nil), -1) {
			switch target := string(found[1]); {
			case strings.Contains(target, "://"):
			case target[0] == '#':
				checkLink(t, anchors, file, file+target)
			default:
				checkLink(t, anchors, file, path.Join(path.Dir(file), target))
			}
		}
	}
}

func checkLink(t *testing.T, anchors map[string][]string, from, target string) {
	t.Helper()
	file, anchor, _ := strings.Cut(target, "#")
	if _, err := os.Stat(file); err != nil {
		t.Errorf("%s: %s does not exist", from, file)
		return
	}
	if anchor == "" {
		return
	}
	if anchors[file] == nil {
		anchors[file] = anchorsOf(t, file)
	}
	if !slices.Contains(anchors[file], anchor) {
		t.Errorf("%s: %s has no heading for #%s", from, file, anchor)
	}
}

// anchorsOf returns the anchors that GitHub gives the headings of a page.
func anchorsOf(t *testing.T, page string) (anchors []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, found := range heading.FindAllSubmatch(codeBlock.ReplaceAll(text, nil), -1) {
		anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(string(found[1])), ""), " ", "-"))
	}
	return anchors
}

// namedFile matches the path of a file or folder of this repository in a code span.
var namedFile = regexp.MustCompile("`((?:\\.ci|agent|announce|bench|cli|examples|gateway|internal|kv|packaging|tools)/[\\w./-]+)`")

// Each source file and package that a page names exists.
func TestNamedFilesExist(t *testing.T) {
	testutil.UsesSources(t)
	found := 0
	for _, page := range append(filesBelow(t, "docs", ".md"), "README.md", "CONTRIBUTING.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range namedFile.FindAllStringSubmatch(string(text), -1) {
			name := match[1]
			if isKey(name) || slices.Contains(absentFiles, name) {
				continue
			}
			found++
			if _, err := os.Stat(name); err != nil {
				t.Errorf("%s: %s does not exist", page, name)
			}
		}
	}
	if found < 50 {
		t.Errorf("found only %d names", found)
	}
}

// absentFiles are named on purpose.
var absentFiles = []string{
	"gateway/steps/need/need.go", // the reader of CONTRIBUTING.md creates it
	"bench/results",              // the benchmark creates it
	"gateway/feature_TOPIC.go",   // a pattern
	"internal/poll",              // a package of Go
}

// keyFolders are the names that follow gateway/ in the keys of the store.
var keyFolders = strings.Fields(`acme blocks breakers canary certs clusters config consumers controller health instances jwks listeners
	maintenance nodes policies requirements revocations routes secrets shares tenants tunnels unconfirmed`)

// isKey tells the keys of the store, such as gateway/routes/shop, from the files below the folder gateway.
func isKey(name string) bool {
	parts := strings.Split(name, "/")
	return parts[0] == "gateway" && path.Ext(name) != ".go" && slices.Contains(keyFolders, parts[1])
}

// The index lists every page of the manual.
func TestIndex(t *testing.T) {
	index, err := os.ReadFile("docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range filesBelow(t, "docs", ".md") {
		page = strings.TrimPrefix(page, "docs/")
		if page != "README.md" && !strings.HasPrefix(page, "design/") && !strings.Contains(string(index), "("+page+")") {
			t.Errorf("docs/README.md has no link to %s", page)
		}
	}
}
