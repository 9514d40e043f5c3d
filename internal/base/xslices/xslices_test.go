package xslices

import (
	"slices"
	"strconv"
	"testing"
)

func TestLists(t *testing.T) {
	list := []int{3, 1, 3, 2}
	for name, c := range map[string]struct{ got, want []int }{
		"First":            {First(list, 2), []int{3, 1}},
		"First of too few": {First(list, 5), list},
		"Except":           {Except(list, 3), []int{1, 2}},
		"Distinct":         {Distinct(Shuffle(slices.Clone(list))), []int{1, 2, 3}},
		"the original":     {list, []int{3, 1, 3, 2}},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", name, c.got, c.want)
		}
	}
	SortBy(list, func(n int) int { return -n })
	if got := Map(list, strconv.Itoa); !slices.Equal(got, []string{"3", "3", "2", "1"}) {
		t.Errorf("sorted and converted: %q", got)
	}
	if got := Strings([]string{}); got != nil {
		t.Errorf("an empty list becomes %#v, want nil", got)
	}
}

func TestByKey(t *testing.T) {
	got := ""
	for key, value := range ByKey(map[int]string{3: "c", 1: "a", 4: "d", 2: "b"}) {
		got += value
		if key == 3 {
			break
		}
	}
	if got != "abc" {
		t.Errorf("got %q, want abc", got)
	}
}
