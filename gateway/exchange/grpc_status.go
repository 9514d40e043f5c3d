package exchange

import (
	"slices"
	"strconv"
)

// GRPCStatus is the status with which a backend has ended a gRPC call. The zero value means that it has sent none.
type GRPCStatus uint8

// grpcStatusNames has the name of each code at the index code+1 (gRPC's statuscodes.md).
var grpcStatusNames = []string{
	"", "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED",
	"FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED",
}

const (
	grpcOK      GRPCStatus = 1
	grpcUnknown GRPCStatus = 3
)

// String returns a name such as UNAVAILABLE, or "".
func (s GRPCStatus) String() string { return grpcStatusNames[s] }

// IsError reports whether there is a status other than OK.
func (s GRPCStatus) IsError() bool { return s > grpcOK }

// grpcStatus treats an invalid code as UNKNOWN, as clients do.
func (f Fields) grpcStatus() GRPCStatus {
	value := f.Get("Grpc-Status")
	if len(value) == 0 {
		return 0
	}
	code, err := strconv.Atoi(string(value))
	if err != nil || code < 0 || code >= len(grpcStatusNames)-1 {
		return grpcUnknown
	}
	return GRPCStatus(code + 1)
}

// RecordGRPCStatus marks the response as a backend's answer to a gRPC call, and sets GRPCStatus if the head has one.
func (r *Response) RecordGRPCStatus() {
	r.GRPCStatus = r.Fields.grpcStatus()
	r.grpcTrails = r.GRPCStatus == 0
}

// GRPCStatusTrails reports whether the response is to a gRPC call whose status was not in the head.
func (r *Response) GRPCStatusTrails() bool { return r.grpcTrails }

// GRPCStatuses is a set. The zero value is empty.
type GRPCStatuses uint32

// NewGRPCStatuses returns the set of the statuses with these names.
func NewGRPCStatuses(names []string) (set GRPCStatuses) {
	for status, name := range grpcStatusNames {
		if slices.Contains(names, name) {
			set |= 1 << status
		}
	}
	return set
}

// Has reports whether a status is in the set.
func (set GRPCStatuses) Has(s GRPCStatus) bool { return set&(1<<s) != 0 }
