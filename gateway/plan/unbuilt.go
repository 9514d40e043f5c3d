package plan

// unsupported is the problem of a setting that this version reads but does not support. It is refused, never ignored.
const unsupported = "this version does not support it yet"
