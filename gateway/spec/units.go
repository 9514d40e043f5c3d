package spec

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"grapevine/internal/base/userinput"
)

const maxDuration = time.Duration(math.MaxInt64)

// Duration is a non-negative duration, written as "300ms", "5s" or "1m30s". A field of this type also has
// integer aliases, for example timeoutMs and timeoutSeconds for timeout.
type Duration time.Duration

// String returns the shortest form that Go can parse: 2m, not 2m0s.
func (d Duration) String() string {
	s := time.Duration(d).String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// MarshalText returns the canonical form.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// spacesBeforeUnits matches the spaces in "5 s" and "1m 30s", but not a space between two digits.
var spacesBeforeUnits = regexp.MustCompile(`([0-9])\s+(\pL)|(\pL)\s+([0-9])`)

// UnmarshalText parses a duration with units.
func (d *Duration) UnmarshalText(text []byte) error {
	if isJSONNumber(string(text)) {
		return errors.New(`needs a unit, as "300ms", "5s" or "2m"`)
	}
	length, err := time.ParseDuration(spacesBeforeUnits.ReplaceAllString(string(text), "$1$2$3$4"))
	switch {
	case err != nil:
		return errors.New(`is not a duration such as "300ms", "5s", "1m30s" or "2h"` + userinput.DaysHint(string(text)))
	case length < 0:
		return errors.New("must not be negative")
	}
	*d = Duration(length)
	return nil
}

func (Duration) pattern() string { return `^([0-9]+(\.[0-9]+)?(ns|us|µs|μs|ms|s|m|h))+$` }

// Time is a point in time, written as in RFC 3339.
type Time struct{ time.Time }

// MarshalText returns the time in UTC.
func (t Time) MarshalText() ([]byte, error) {
	return t.UTC().AppendFormat(nil, time.RFC3339Nano), nil
}

// UnmarshalText parses a time in any time zone, in the formats of RFC 3339, ISO 8601, SQL, YAML and the date
// command.
func (t *Time) UnmarshalText(text []byte) error {
	s := spaceInTime.ReplaceAllString(strings.ToUpper(string(text)), "${1}T$2")
	s = spaceBeforeZone.ReplaceAllString(s, "$1$2")
	s = utc.ReplaceAllString(s, "${1}Z")
	for _, zone := range []string{"Z07:00", "Z0700", "Z07"} {
		for _, clock := range []string{"15:04:05", "15:04"} {
			moment, err := time.Parse("2006-01-02T"+clock+zone, s)
			if err == nil && moment.UTC().Year() >= 1 && moment.UTC().Year() <= 9999 {
				t.Time = moment.UTC()
				return nil
			}
		}
	}
	if _, err := time.Parse("2006-01-02T15:04:05", s); err == nil {
		return fmt.Errorf("has no time zone: write %sZ for UTC, or %[1]s+02:00", s)
	}
	return errors.New(`is not a time such as "2026-12-01T10:00:00Z"`)
}

var (
	spaceInTime     = regexp.MustCompile(`^([0-9-]{10})\s+([0-9])`)
	spaceBeforeZone = regexp.MustCompile(`([0-9])\s+([A-Z+-])`)
	utc             = regexp.MustCompile(`([0-9])(UTC|GMT)$`)
)

func (Time) pattern() string { return `^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]+(Z|[+-][0-9]{2}:[0-9]{2})$` }

// Size is a number of bytes, written as "100MB", "64KiB" or just a number. KB, MB and GB are powers of 1000, and
// KiB, MiB and GiB are powers of 1024.
type Size int64

type sizeUnit struct {
	name  string
	bytes int64
}

// sizeUnits returns the units, the largest first.
func sizeUnits() []sizeUnit {
	return []sizeUnit{
		{"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"KB", 1e3}, {"B", 1},
	}
}

// String uses the largest unit that results in a whole number.
func (s Size) String() string {
	for _, u := range sizeUnits() {
		if s != 0 && int64(s)%u.bytes == 0 {
			return strconv.FormatInt(int64(s)/u.bytes, 10) + u.name
		}
	}
	return "0B"
}

// MarshalText returns the canonical form.
func (s Size) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText parses a whole number, with or without a unit. There may be a space before the unit.
func (s *Size) UnmarshalText(text []byte) error {
	digits := strings.TrimRight(string(text), "BbGgIiKkMm")
	name := string(text)[len(digits):]
	unit, err := unitOf(name)
	if name != "" {
		digits = strings.TrimRightFunc(digits, unicode.IsSpace)
	}
	count, bad := strconv.ParseInt(digits, 10, 64)
	switch {
	case errors.Is(bad, strconv.ErrRange):
		return errors.New("is out of range")
	case err != nil || bad != nil || digits[0] == '+':
		return errors.New(`is not a size such as "100MB", "64KiB" or a whole number of bytes`)
	case count < 0:
		return errors.New("must not be negative")
	case count > math.MaxInt64/unit:
		return errors.New("is out of range")
	}
	*s = Size(count * unit)
	return nil
}

func unitOf(name string) (bytes int64, err error) {
	if name == "" {
		return 1, nil
	}
	for _, u := range sizeUnits() {
		if strings.EqualFold(u.name, name) {
			return u.bytes, nil
		}
	}
	return 0, errors.New("no such unit")
}

func (Size) pattern() string { return `^[0-9]+([KMG]i?)?B$` }
