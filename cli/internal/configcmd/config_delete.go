package configcmd

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/kubernetes/controller"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
)

var Delete = command.Command{
	Name: "delete", OnNode: true, Usage: "delete a key, or all keys below it with -r", ArgsUsage: "[KEY]",
	Description: "A single key is deleted without confirmation. -r deletes the key and all keys below it in one revision, after it has\n" +
		"printed their number and you have confirmed.\n" +
		"--generated, in place of KEY, deletes what the Kubernetes controller has left after it was switched off on all nodes.",
	Flags: slices.Concat(command.WriteFlags, []command.Flag{
		{Name: "recursive", Aliases: []string{"r"}, Usage: "also delete all keys below it"},
		{Name: "generated", Usage: "delete all keys that are generated from Kubernetes resources"},
		command.AcceptFlag,
		command.YesFlag,
	}, rolloutFlags()),
	Run: runConfigDelete,
}

func runConfigDelete(s *command.Session) error {
	switch generated := s.Bool("generated"); {
	case generated && (s.Args().Present() || s.Bool("recursive") || s.IsSet("cas")):
		return command.UsageError("config delete: --generated can't be used with a key, -r or --cas")
	case generated && (s.IsSet("canary") || s.IsSet("confirm-within")):
		return command.UsageError("config delete: --generated can't be used with --canary or --confirm-within")
	case generated:
		return deleteGenerated(s)
	case !s.Args().Present():
		return command.UsageError("config delete: KEY is missing")
	}
	key := s.Arg()
	if s.Bool("recursive") {
		key = strings.TrimSuffix(key, "/") // config list also accepts a slash at the end
	}
	r, err := s.WriteTo(endpoint.DeleteKey, key)
	if err != nil {
		return err
	}
	s.AddAccepted(r.Query)
	if err := addRollout(s, &r); err != nil {
		return err
	}
	if s.Bool("recursive") {
		if r.Header.Get("If-Match") != "" {
			return command.UsageError("config delete: --cas compares one key, and can't be used with -r")
		}
		r.Query.Set("recurse", "1")
		if err := confirmDelete(s, r.Key); err != nil {
			return err
		}
	}
	return DeleteKey(s, r)
}

// deleteGenerated prints the generated keys, and deletes them after a confirmation.
func deleteGenerated(s *command.Session) error {
	r := command.Request{Endpoint: controller.DeleteGenerated, Query: url.Values{}}
	return runRestoration(s, r, "delete", "the generated keys")
}

// DeleteKey sends the request of a command that deletes keys, and prints the result.
func DeleteKey(s *command.Session, r command.Request) error {
	var d api.Deleted
	if err := s.Fetch(r, &d); err != nil {
		return err
	}
	s.SayNotices(d.Notices)
	if d.DryRun {
		s.Say("%s: %s would be deleted; this was a dry run, nothing was written", d.Key, command.Plural(d.Deleted, "key"))
		return s.PrintResult(d, d.Key)
	}
	s.Say("%s: %s deleted%s", d.Key, command.Plural(d.Deleted, "key"), command.When(d.Rollout != nil && d.Rollout.Nodes != nil, " on the canary nodes"))
	return finishWrite(s, written{rev: d.Rev, applied: d.Applied, started: d.Rollout}, d, d.Key)
}

// confirmDelete asks for confirmation of a recursive delete, with the number of keys.
func confirmDelete(s *command.Session, prefix string) error {
	var listing api.Listing
	if err := s.Fetch(linearizable(command.ListRequest(prefix, true)), &listing); err != nil {
		return err
	}
	switch {
	case len(listing.Keys) == 0:
		return command.Fail(command.ExitNotFound, "%s: no such key, and none below it", prefix).Try("agent config list")
	case s.Bool("yes"), s.Bool("dry-run"):
		return nil
	}
	_, _ = review(s, api.Op{DeleteRange: &api.DeleteRangeOp{Prefix: prefix}}) // the write reports its errors
	return s.Confirm(fmt.Sprintf("delete %s: %s", prefix, command.Plural(len(listing.Keys), "key")))
}
