// Package operation has what the operations of the HTTP API are made of: their declarations, the request with its parameters,
// body and token, and the failures. Package agent/api serves them, and features declare their own with it.
package operation
