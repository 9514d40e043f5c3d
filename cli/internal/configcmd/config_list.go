package configcmd

import (
	"fmt"
	"time"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
)

var List = command.Command{
	Name: "list", OnNode: true, Usage: "list keys with their revision, age and author", ArgsUsage: "[PREFIX]",
	Description: "PREFIX matches the key itself and all keys below it.",
	Flags: []command.Flag{
		{Name: "long", Usage: "also print time, number of versions and reason"},
		command.ConsistencyFlag,
		{Name: "values", Usage: "also print the values, one per line"},
	},
	Run: runConfigList,
}

func runConfigList(s *command.Session) error {
	prefix := s.Arg()
	if prefix != "" {
		if err := command.CheckPrefix(prefix); err != nil {
			return err
		}
	}
	r := command.ListRequest(prefix, false)
	if err := r.SetConsistency(s); err != nil {
		return err
	}
	var listing api.Listing
	if err := s.Fetch(r, &listing); err != nil {
		return err
	}
	t := keyTable(listing.Entries, s.Bool("long"), s.Bool("values"), time.Now())
	return command.PrintTable(s, listing.Entries, t, fmt.Sprintf("no keys%s at revision %s", command.When(prefix != "", " under "+prefix), command.ShortRev(listing.Rev)))
}

func keyTable(entries []api.Envelope, long, values bool, now time.Time) command.Table {
	t := command.NewTable("KEY", "REV", "AGE", "BY")
	if long {
		t.Head = append(t.Head, "CREATED", "VERSION", "AT", "MESSAGE")
	}
	if values {
		t.Head = append(t.Head, "VALUE")
	}
	for _, e := range entries {
		row := []string{e.Key, command.ShortRev(e.ModRev), command.Age(e.At, now), e.By}
		if long {
			row = append(row, command.ShortRev(e.CreateRev), fmt.Sprint(e.Version), command.Clock(e.At), e.Reason)
		}
		if values {
			row = append(row, command.CompactJSON(e.Value))
		}
		t.Add(row...)
	}
	return t
}
