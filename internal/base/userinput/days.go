package userinput

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// This file helps users who write a duration in days, weeks or years, which time.ParseDuration refuses.

var (
	longUnit = regexp.MustCompile(`^(\d{1,5}(?:\.\d{1,3})?) ?(days?|d|weeks?|w|years?|y) ?(\d.*)?$`)
	hoursOf  = map[byte]float64{'d': 24, 'w': 7 * 24, 'y': 365 * 24}
)

// DaysHint returns the end of a message that gives a text such as 7d or 1d12h in hours. It returns "" for other texts.
func DaysHint(text string) string {
	parts := longUnit.FindStringSubmatch(strings.ToLower(text))
	if parts == nil {
		return ""
	}
	rest, err := time.ParseDuration(cmp.Or(parts[3], "0"))
	if err != nil {
		return ""
	}
	count, _ := strconv.ParseFloat(parts[1], 64) // the pattern admits only numbers
	hours := count*hoursOf[parts[2][0]] + rest.Hours()
	return " (the largest unit is the hour, so this would be " + strconv.FormatFloat(hours, 'f', -1, 32) + "h)"
}
