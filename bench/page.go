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

// These lines mark the beginning and the end of the generated parts of a page.
const (
	markTables  = "<!-- bench: begin. Written by \"go run ./bench -update\"; do not edit. -->"
	markSummary = "<!-- bench: summary. Written by \"go run ./bench -update\"; do not edit. -->"
	markEnd     = "<!-- bench: end -->"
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
	docs := filepath.Dir(o.page)
	return errors.Join(
		replacePart(o.page, markTables, tables),
		replacePart(o.page, markSummary, found.summary()),
		replacePart(filepath.Join(docs, "..", "README.md"), markSummary, found.summary()),
		os.WriteFile(filepath.Join(docs, "images", "performance.svg"), []byte(found.chart()), 0o644),
	)
}

// replacePart replaces the part of a file between a mark and the next markEnd.
func replacePart(file, mark, text string) error {
	page, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	head, rest, begins := strings.Cut(string(page), mark+"\n")
	_, tail, ends := strings.Cut(rest, markEnd)
	if !begins || !ends {
		return fmt.Errorf("%s lacks the line %s, or the line that ends that part", file, mark)
	}
	return os.WriteFile(file, []byte(head+mark+"\n\n"+text+markEnd+tail), 0o644)
}
