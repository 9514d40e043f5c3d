package userinput

import (
	"errors"
	"io"
	"os"
)

// Limits of configuration files, in bytes. A file with 100,000 routes has 10 to 30 MiB.
const (
	ConfigFile  = 64 << 20
	ConfigFiles = 128 << 20 // all files together
)

// Configuration reads files that are used together. The zero value is ready for use.
type Configuration struct {
	size int // of the files that were read
}

// errConfigFiles is returned for the file that exceeds ConfigFiles, and for all later ones.
var errConfigFiles = errors.New("all files together are larger than the limit of " + Size(ConfigFiles))

// ReadFile reads the next file.
func (c *Configuration) ReadFile(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return c.ReadAll(file)
}

// ReadAll reads the next file from a stream.
func (c *Configuration) ReadAll(r io.Reader) ([]byte, error) {
	if c.size > ConfigFiles {
		return nil, errConfigFiles
	}
	data, err := ReadAll(r, ConfigFile)
	c.size += len(data)
	if c.size > ConfigFiles {
		return nil, errConfigFiles
	}
	return data, err
}
