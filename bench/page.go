//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// These lines mark the beginning and the end of the tables in the page.
const (
	markBegin = "<!-- bench: begin. Written by \"go run ./bench -update\"; do not edit. -->"
	markEnd   = "<!-- bench: end -->"
)

// show prints the tables, and updates the page if requested.
func show(found run, o options, stdout io.Writer) error {
	tables := found.tables()
	if _, err := io.WriteString(stdout, tables); err != nil || !o.update {
		return err
	}
	if err := found.check(); err != nil {
		return fmt.Errorf("%s is unchanged: %w", o.page, err)
	}
	if slices.ContainsFunc(found.rows, row.hasProblem) || len(found.present(func(work) bool { return true })) < len(allWork) ||
		slices.ContainsFunc(found.Peers, func(p peerFacts) bool { return p.Skipped != "" }) {
		return fmt.Errorf("%s is unchanged: it shows one whole run, and this one lacks a peer or a measurement", o.page)
	}
	page, err := os.ReadFile(o.page)
	if err != nil {
		return err
	}
	changed, err := between(string(page), tables)
	if err != nil {
		return fmt.Errorf("%s: %w", o.page, err)
	}
	chart := filepath.Join(filepath.Dir(o.page), "images", "performance.svg")
	return errors.Join(os.WriteFile(chart, []byte(found.chart()), 0o644), os.WriteFile(o.page, []byte(changed), 0o644))
}

// between replaces the part of the page between the marks.
func between(page, tables string) (string, error) {
	head, rest, begins := strings.Cut(page, markBegin+"\n")
	_, tail, ends := strings.Cut(rest, markEnd)
	if !begins || !ends {
		return "", errors.New("the marker lines of the tables are missing")
	}
	return head + markBegin + "\n\n" + tables + markEnd + tail, nil
}
