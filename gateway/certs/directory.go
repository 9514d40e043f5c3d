package certs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/internal/base/userinput"
)

const (
	// maxLevels is how many levels of subdirectories are read. certbot needs two, and Caddy three.
	maxLevels = 4
	// maxEntries is the maximum number of files and subdirectories in these levels.
	maxEntries = 100_000
	// maxGuessed is the maximum size of a file that is read although its name doesn't promise certificates, in bytes.
	maxGuessed = 64 << 10
)

var (
	// standardExtensions are the extensions of files that should contain certificates or keys.
	standardExtensions = []string{".pem", ".crt", ".cer", ".cert", ".der", ".key", ".p12", ".pfx"}
	// otherExtensions are the extensions of files that may contain certificates or keys. Such a file is skipped if it can't be
	// used. Files with any other extension are not read, so that shop.pem.bak is out of service.
	otherExtensions = []string{".ca-bundle", ".bundle", ".chain", ".ca", ".p7b", ".p7c", ".p8", ".pk8", ".txt", ""}
)

func hasExtension(path string, extensions []string) bool {
	return slices.Contains(extensions, strings.ToLower(filepath.Ext(path)))
}

// layouts lists the ACME clients that keep account keys and old or revoked certificates beside the current ones.
var layouts = []struct {
	program       string
	signs, others []string // names of subdirectories: signs identify the program, and others are skipped
}{
	{"certbot", []string{"live", "archive"}, []string{"archive", "accounts", "keys", "csr", "renewal", "renewal-hooks"}},
	{"lego", []string{"certificates", "accounts"}, []string{"archives", "accounts"}},
	{"acme.sh", []string{"account.conf", "ca"}, []string{"ca", "deploy", "dnsapi", "notify"}},
}

// listing collects the files of a directory and its subdirectories.
type listing struct {
	files   []file
	entries int
}

// readDirectory returns the files below dir. The files of a directory come before the files of its subdirectories.
func readDirectory(dir string) []file {
	var l listing
	l.read(dir, nil)
	if l.entries > maxEntries {
		return []file{{path: dir, err: fmt.Errorf("has more than %d files: name a directory that contains only certificates and keys", maxEntries), directory: true}}
	}
	slices.SortStableFunc(l.files, func(a, b file) int { return strings.Compare(filepath.Dir(a.path), filepath.Dir(b.path)) })
	return l.files
}

// read adds the files of dir. above contains the directories that lead to it.
func (l *listing) read(dir string, above []fs.FileInfo) {
	self, err := os.Stat(dir)
	var entries []fs.DirEntry
	switch {
	case err != nil:
	case slices.ContainsFunc(above, func(a fs.FileInfo) bool { return os.SameFile(a, self) }):
		l.skip(dir, "it is a link to a directory above it")
	case len(above) > maxLevels:
		l.skip(dir, fmt.Sprintf("only %d levels of subdirectories are read", maxLevels))
	default:
		entries, err = os.ReadDir(dir)
	}
	if err != nil {
		l.files = append(l.files, file{path: dir, err: userinput.WithoutPath(err), directory: true})
		return
	}
	program, others := layoutOf(entries)
	for _, entry := range entries {
		if l.entries++; l.entries > maxEntries {
			return
		}
		name := entry.Name()
		if strings.HasPrefix(name, "..") { // Kubernetes keeps the versions of a mounted secret there, and links to their files
			continue
		}
		path := filepath.Join(dir, name)
		info, err := os.Stat(path) // follows links
		standard := hasExtension(name, standardExtensions)
		switch {
		case strings.HasPrefix(name, "."):
			l.skip(path, "it is hidden")
		case slices.Contains(others, name):
			l.skip(path, program+" keeps no current certificates there")
		case err == nil && info.IsDir():
			l.read(path, append(slices.Clip(above), self))
		case !standard && !hasExtension(name, otherExtensions):
			l.skip(path, "its extension is not one for certificates or keys, such as .pem")
		case err != nil:
			l.files = append(l.files, file{path: path, err: userinput.WithoutPath(err)})
		case !info.Mode().IsRegular():
			l.skip(path, "it is not a regular file")
		case !standard && info.Size() > maxGuessed:
			l.files = append(l.files, file{path: path, err: errors.New("it is too large for a file with this extension: rename it to .pem if it has certificates")})
		default:
			l.files = append(l.files, readFile(path))
		}
	}
}

func (l *listing) skip(path, why string) { l.files = append(l.files, file{path: path, skipped: why}) }

// layoutOf returns the program that owns a directory, and the entries to skip.
func layoutOf(entries []fs.DirEntry) (program string, others []string) {
	lacks := func(name string) bool {
		return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
	}
	for _, layout := range layouts {
		if !slices.ContainsFunc(layout.signs, lacks) {
			return layout.program, layout.others
		}
	}
	return "", nil
}
