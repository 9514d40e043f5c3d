package http1

// parseField parses the field line at b[pos:], which must not begin with CR (RFC 9112 §5). next is the beginning
// of the next line, or 0 if the line is incomplete. If spaced is set, whitespace before the colon is removed.
// §5.1 requires that for responses; for requests it requires a refusal.
func parseField(b []byte, pos int, spaced bool) (name, value []byte, next int, err error) {
	i := pos
	for i < len(b) && isToken[b[i]] {
		i++
	}
	colon := i
	for spaced && i > pos && colon < len(b) && isBlank(b[colon]) {
		colon++
	}
	if colon == len(b) {
		return nil, nil, 0, nil
	}
	if b[colon] != ':' || i == pos {
		return nil, nil, 0, refuseName(b, pos, i)
	}
	end, next, err := lineEnd(b, colon+1)
	if next == 0 {
		return nil, nil, 0, err
	}
	value = trim(b[colon+1 : end])
	return b[pos:i:i], value[:len(value):len(value)], next, nil
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

// refuseName returns the error for the line at b[pos:] whose name ends at i.
func refuseName(b []byte, pos, i int) error {
	blank := isBlank(b[i])
	switch {
	case blank && i == pos:
		return errFold
	case blank:
		return errSpaceBeforeColon
	case b[i] == '\n':
		return errBareLF
	}
	return errFieldName
}

// lineEnd finds the end of the text at b[pos:] and the beginning of the next line. next is 0 if the line is
// incomplete.
func lineEnd(b []byte, pos int) (end, next int, err error) {
	end = textEnd(b, pos)
	switch {
	case end == len(b):
		return 0, 0, nil
	case b[end] == '\n':
		return 0, 0, errBareLF
	case b[end] != '\r':
		return 0, 0, errControl
	case end+1 == len(b):
		return 0, 0, nil
	case b[end+1] != '\n':
		return 0, 0, errBareCR
	}
	return end, end + 2, nil
}

// emptyLine reports whether the line at b[pos:] is empty, which ends a head. known is false if more bytes are
// needed to decide.
func emptyLine(b []byte, pos int) (empty, known bool, err error) {
	switch {
	case pos == len(b):
		return false, false, nil
	case b[pos] != '\r':
		return false, true, nil
	case pos+1 == len(b):
		return false, false, nil
	case b[pos+1] != '\n':
		return false, true, errBareCR
	}
	return true, true, nil
}

// canEnd reports whether b may contain a complete or invalid head if b[:seen] did not. That requires a new LF.
func canEnd(b []byte, seen int) bool {
	for i := len(b) - 1; i >= seen; i-- {
		if b[i] == '\n' {
			return true
		}
	}
	return false
}
