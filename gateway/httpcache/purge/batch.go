package purge

import "fmt"

// Limits of a Batch.
const (
	maxBatchURLs  = 2048
	maxBatchBytes = 256 << 10
)

// Batch has the URLs that writes have invalidated on a node. It is a format on the wire.
type Batch struct {
	URLs [][]byte `json:"urls"` // not strings, because a query need not be UTF-8
}

// Apply calls apply for each URL. If the batch is invalid, it returns an error and applies nothing.
func (b Batch) Apply(apply func(Purge)) error {
	if len(firstBatch(b.URLs)) < len(b.URLs) {
		return fmt.Errorf("a batch of invalidations has at most %d URLs and %d bytes", maxBatchURLs, maxBatchBytes)
	}
	for _, url := range b.URLs {
		if _, err := Parse(string(url)); err != nil {
			return fmt.Errorf("invalidated URL %.80q: %w", url, err)
		}
	}
	for _, url := range b.URLs {
		apply(Purge{URL: string(url)})
	}
	return nil
}

// firstBatch returns as many of the first URLs as fit into a batch.
func firstBatch(urls [][]byte) [][]byte {
	bytes := 0
	for i, url := range urls {
		bytes += len(url)
		if bytes > maxBatchBytes || i == maxBatchURLs {
			return urls[:i]
		}
	}
	return urls
}
