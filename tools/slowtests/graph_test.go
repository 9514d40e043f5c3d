package main

import (
	"maps"
	"slices"
	"testing"
	"testing/fstest"
)

func TestFind(t *testing.T) {
	module := fstest.MapFS{}
	for file, source := range map[string]string{
		"internal/testing/util/util.go": `package util
			func Short() bool { return os.Getenv("GRAPEVINE_SLOW") == "" }
			func Quick() {}
			type Server struct{}
			func (Server) Start() { Short() }`,
		"fixturetest/fixture.go": `package fixturetest
			import "example/internal/testing/util"
			func New() util.Server { return util.Server{} }`,
		"a/a_test.go": `package a
			import renamed "example/internal/testing/util"
			func TestQuick(t *testing.T) { renamed.Quick() }
			func TestDirect(t *testing.T) { renamed.Short() }
			func TestFlag(t *testing.T) { testing.Short() }
			func TestByHelper(t *testing.T) { helper() }
			func FuzzByVariable(f *testing.F) { _ = rounds }`,
		"a/helper_test.go": `package a
			import "example/internal/testing/util"
			var rounds = map[bool]int{true: 1}[util.Short()]
			func helper() { util.Short() }`,
		"b/b_test.go": `package b
			import "example/fixturetest"
			func TestByMethod(t *testing.T) { fixturetest.New().Start() }
			func TestSameName(t *testing.T) { helper() }
			func helper() {}`,
		"c/c_test.go": `package c
			func TestMain(m *testing.M) { testing.Short() }
			func TestByMain(t *testing.T) {}`,
		"other/go.mod":        "module other",
		"other/other_test.go": `package other; func TestOfAnotherModule(t *testing.T) { testing.Short() }`,
	} {
		module[file] = &fstest.MapFile{Data: []byte(source)}
	}
	got, err := find(module)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string][]string{"a": {"TestDirect", "TestFlag", "TestByHelper", "FuzzByVariable"}, "b": {"TestByMethod"}, "c": {"TestByMain"}}
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}
