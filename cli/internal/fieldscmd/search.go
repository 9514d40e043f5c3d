package fieldscmd

import (
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/gateway/spec/fieldguide"
	"grapevine/internal/base/xslices"
)

// search returns the tasks, the commands below root and the fields that match a query best.
func search(query string, root command.Command) answer {
	const maxTasks, maxFields = 4, 6
	terms := termsOf(withoutKind(query))
	tasks := best(fieldguide.Tasks, maxTasks, func(t fieldguide.Task) int {
		points := score(terms, t.Title+" "+t.Words, t.Value+" "+t.Note)
		if t.Word(query) != "" {
			return 3 * points
		}
		return points
	})
	fields := allFields()
	// Among equal matches, the outer fields come first.
	slices.SortStableFunc(fields, func(a, b fieldguide.Field) int { return strings.Count(a.Name, ".") - strings.Count(b.Name, ".") })
	fields = best(fields, maxFields, func(f fieldguide.Field) int {
		names := f.Name
		if len(tasks) > 0 && strings.Contains(","+tasks[0].Value, ","+strings.TrimPrefix(f.Name, tasks[0].Kind()+".")+"=") {
			names += " " + query // the best example sets this field
		}
		return score(terms, names, f.Meaning+" "+f.Form)
	})
	examples, commands := xslices.Map(tasks, exampleOf), searchCommands(terms, root)
	if len(tasks) > 0 && matches(terms, termsOf(tasks[0].Title+" "+tasks[0].Words)) == len(terms) {
		return answer{Examples: append(examples, commands...), Fields: fields}
	}
	return answer{Examples: append(commands, examples...), Fields: fields}
}

// searchCommands returns the commands whose names and summaries have the most terms. One term of several is not enough.
func searchCommands(terms []string, root command.Command) []example {
	const maxCommands = 3
	all := xslices.Map(command.CommandRows(root, []string{command.ProgramName}), func(row []string) example {
		return example{Task: row[1], Commands: row[:1]}
	})
	return best(all, maxCommands, func(e example) int {
		covered := matches(terms, termsOf(e.Commands[0]+" "+e.Task))
		if covered < min(len(terms), 2) {
			return 0
		}
		return covered * (2*covered + matches(terms, termsOf(e.Commands[0])))
	})
}

func allFields() (fields []fieldguide.Field) {
	for _, k := range spec.Describe() {
		for _, f := range k.Fields {
			fields = append(fields, qualified(k, f))
		}
	}
	return fields
}

// withoutKind removes the kind from the path of an unknown field, because all fields of that kind would match it.
func withoutKind(query string) string {
	for _, k := range spec.Describe() {
		if rest, found := strings.CutPrefix(query, k.Name+"."); found {
			return rest
		}
	}
	return query
}

// best returns the first items by their points, without those that have at most half of the highest.
func best[T any](items []T, most int, pointsOf func(T) int) (found []T) {
	points := xslices.Map(items, pointsOf)
	highest := slices.Max(points)
	for len(found) < most && 2*slices.Max(points) > highest {
		i := slices.Index(points, slices.Max(points))
		found = append(found, items[i])
		points[i] = 0
	}
	return found
}

// score rates an item by the terms that it has. Several terms together count most, and names more than the description.
func score(terms []string, names, description string) int {
	ofNames := termsOf(names)
	all := append(termsOf(description), ofNames...)
	covered, named := matches(terms, all), matches(terms, ofNames)
	specific := xslices.Without(terms, func(term string) bool { return slices.Contains(commonTerms, term) })
	if len(terms) > 1 && named < len(terms) && matches(specific, all) == 0 {
		return 0
	}
	return covered * (covered + 2*named)
}

// matches counts the terms among some words. A long term may be the beginning of a word.
func matches(terms, words []string) (count int) {
	for _, term := range terms {
		if slices.ContainsFunc(words, func(w string) bool { return w == term || (len(term) > 3 && strings.HasPrefix(w, term)) }) {
			count++
		}
	}
	return count
}

var (
	wholeWord = regexp.MustCompile(`\w[\w-]*`)
	wordPart  = regexp.MustCompile(`[A-Z]?[a-z0-9]+|[A-Z0-9]+`)
	stopWords = strings.Fields("a an and by do for from how i in is my of on the to with")
	// commonTerms are in so many descriptions that they count only beside another term, or if an item's names have the whole query.
	commonTerms = xslices.Map(strings.Fields("add all backend change client cluster config delete enable file gateway get host id ip key name new no node one "+
		"only path port proxy remove request response route run server service set upstream use user agent"), fieldguide.Stem)
)

// termsOf returns the stems of a text's words, and of the parts of words such as maxBodyBytes.
func termsOf(text string) []string {
	words := wholeWord.FindAllString(text, -1)
	words = append(words, wordPart.FindAllString(text, -1)...)
	words = xslices.Without(words, func(w string) bool { return slices.Contains(stopWords, strings.ToLower(w)) })
	return xslices.Distinct(xslices.Map(words, fieldguide.Stem))
}

// similarWords suggests fields and words of the table for a misspelled one.
func similarWords(query string) string {
	words := xslices.Map(allFields(), func(f fieldguide.Field) string { return f.Name })
	for _, t := range fieldguide.Tasks {
		words = append(words, strings.Fields(t.Title+" "+t.Words)...)
	}
	return spec.DidYouMean(query, slices.Values(xslices.Distinct(words)))
}
