package blockservice

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/gateway/auth/block"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

// BlockRequest is the body of POST /v1/blocks.
type BlockRequest struct {
	Clients []string `json:"clients" doc:"addresses, or ranges such as 198.51.100.0/24; at most 10,000"`
	For     string   `json:"for,omitempty" doc:"how long they are blocked, from 1s to 720h; 1h by default"`
	Reason  string   `json:"reason,omitempty" doc:"why, for operators; one line of at most 200 bytes"`
	Confirm bool     `json:"confirm,omitempty" doc:"also block a trusted proxy, or a range that is wider than /8"`
}

// UnblockRequest is the body of POST /v1/blocks/remove.
type UnblockRequest struct {
	Clients []string `json:"clients" doc:"addresses or ranges, as they were blocked; at most 10,000"`
}

// Block describes a blocked address or range.
type Block struct {
	Client string `json:"client" doc:"the address or range"`
	block.Entry
	By string `json:"by" doc:"who has added the block"`
}

// BlockList is the response to GET /v1/blocks.
type BlockList struct {
	Blocks []Block   `json:"blocks" doc:"the blocks that have not ended, newest first"`
	Total  int       `json:"total" doc:"their number, including those beyond the limit"`
	Now    time.Time `json:"now" doc:"the cluster's time"`
}

// BlocksChanged is the response to the addition or removal of blocks.
type BlocksChanged struct {
	Clients []string          `json:"clients" doc:"the addresses and ranges, sorted and without repetitions"`
	Until   time.Time         `json:"until,omitzero" doc:"when the blocks end; absent for a removal"`
	Rev     string            `json:"rev" doc:"the revision of the change"`
	Applied operation.Applied `json:"applied" doc:"the nodes that serve it"`
	Notices []spec.Fault      `json:"notices,omitempty" doc:"removed blocks whose clients are still in a blocked range"`
}

const (
	maxBlocks   = 50_000
	maxBody     = 1 << 20
	maxReason   = 200 // bytes
	maxDuration = 720 * time.Hour
	// widestUnconfirmed is a length of prefixes. A check for /0 would miss 0.0.0.0/1 with 128.0.0.0/1, and 2000::/3.
	widestUnconfirmed = 8
)

// The endpoints of this feature.
var (
	AddBlocks    = operation.Post("addBlocks", "/v1/blocks", apitoken.RoleWrite, operation.AllKeys)
	RemoveBlocks = operation.Post("removeBlocks", "/v1/blocks/remove", apitoken.RoleWrite, operation.AllKeys)
	ListBlocks   = operation.Get("listBlocks", "/v1/blocks", apitoken.RoleRead, operation.AllKeys)
)

// Operations returns the operations of the API.
func Operations() []operation.Operation {
	late := operation.Response{Status: 202, Text: "it is stored, but not all requested nodes serve it yet", Document: BlocksChanged{}}
	unconfirmed := operation.Fails(412, "needs_confirmation: detail says why; repeat the request with confirm")
	return []operation.Operation{
		{
			Endpoint: AddBlocks, Serve: addBlocks,
			Summary:   "Block clients for a time",
			Text:      "The proxy responds to them with 403, and ends their open streams. An earlier block of the same address or range is replaced.",
			Params:    operation.WriteParamsWithout("dryRun"),
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: BlockRequest{}, Limit: maxBody},
			Responses: operation.ChangeResponses(BlocksChanged{}, "they are blocked", late, unconfirmed),
		},
		{
			Endpoint: RemoveBlocks, Serve: removeBlocks,
			Summary:   "End blocks early",
			Text:      "Removes all of them, or none.",
			Params:    operation.WriteParamsWithout("dryRun"),
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: UnblockRequest{}, Limit: maxBody},
			Responses: operation.ChangeResponses(BlocksChanged{}, "they are removed", late, operation.KeyMissing),
		},
		{
			Endpoint: ListBlocks, Serve: listBlocks,
			Summary:   "The blocked clients",
			Params:    []operation.Param{{Name: "limit", Text: "the maximum number of blocks; 0, the default, for all"}},
			Responses: operation.Responses(BlockList{}, "the blocks", operation.BadRequest),
		},
	}
}

func addBlocks(c *operation.Call) error {
	var doc BlockRequest
	if err := c.Document(maxBody, &doc); err != nil {
		return err
	}
	ranges, err := parseClients(doc.Clients)
	if err != nil {
		return err
	}
	doc.For = cmp.Or(doc.For, "1h")
	duration, err := time.ParseDuration(doc.For)
	if err != nil || duration < time.Second || duration > maxDuration {
		return operation.CodeBadRequest.Errorf("for %.80q: must be a duration between 1s and 720h, such as 1h%s; for a longer time, use ipDenyList in gateway/config/access", doc.For, userinput.DaysHint(doc.For))
	}
	if len(doc.Reason) > maxReason || operation.CheckMessage(doc.Reason) != nil {
		return operation.CodeBadRequest.Errorf("reason %.80q: must be one line of at most %d bytes", doc.Reason, maxReason)
	}
	now, err := c.Node.TimeToStore(c)
	if err != nil {
		return err
	}
	if err := checkAddition(c, ranges, doc.Confirm); err != nil {
		return err
	}
	now = now.UTC().Truncate(time.Millisecond)
	entry := block.Entry{Reason: doc.Reason, At: now, Until: now.Add(duration)}
	message := fmt.Sprintf("blocked for %.40s", doc.For)
	if doc.Reason != "" {
		message += ": " + doc.Reason
	}
	return write(c, ranges, entry.Put, message, BlocksChanged{Until: entry.Until})
}

// parseClients returns the ranges sorted, and without repetitions.
func parseClients(clients []string) (ranges []netip.Prefix, err error) {
	if len(clients) == 0 || len(clients) > kv.MaxTxnOps {
		return nil, operation.CodeBadRequest.Errorf("clients: has %d addresses and ranges, want 1 to %d", len(clients), kv.MaxTxnOps)
	}
	for _, text := range clients {
		var cidr spec.CIDR
		if err := cidr.UnmarshalText([]byte(text)); err != nil {
			return nil, operation.CodeBadRequest.Errorf("client %.80q: %v", text, err)
		}
		ranges = append(ranges, cidr.Prefix())
	}
	slices.SortFunc(ranges, netip.Prefix.Compare)
	return slices.Compact(ranges), nil
}

// checkAddition refuses blocks that are too many, or that lack a confirmation.
func checkAddition(c *operation.Call, ranges []netip.Prefix, confirmed bool) error {
	view := c.Node.View()
	total := 0
	for range view.Under(block.Prefix) {
		total++
	}
	for _, clients := range ranges {
		if _, replaces := view.Get(block.Key(clients)); !replaces {
			total++
		}
	}
	if total > maxBlocks {
		return operation.CodeRefused.Errorf("there would be %d blocks, including those that have just ended, and the limit is %d: remove some, or block ranges", total, maxBlocks)
	}
	if confirmed {
		return nil
	}
	proxies := c.Node.Table().TrustedProxies(view)
	for _, clients := range ranges {
		proxy := slices.IndexFunc(proxies, clients.Overlaps)
		switch {
		case clients.Bits() < widestUnconfirmed:
			return operation.CodeNeedsConfirmation.Errorf("%s covers all addresses or a large part of them", clients)
		case proxy >= 0:
			return operation.CodeNeedsConfirmation.Errorf("%s overlaps the trusted proxies %s, whose own address counts whenever they name no client", block.Name(clients), block.Name(proxies[proxy]))
		}
	}
	return nil
}

func removeBlocks(c *operation.Call) error {
	var doc UnblockRequest
	if err := c.Document(maxBody, &doc); err != nil {
		return err
	}
	ranges, err := parseClients(doc.Clients)
	if err != nil {
		return err
	}
	if err := c.Node.CatchUp(c); err != nil { // another node may just have added them
		return err
	}
	view := c.Node.View()
	var answer BlocksChanged
	for _, clients := range ranges {
		_, stored := view.Get(block.Key(clients))
		wider := widerBlock(view, clients, ranges, c.Node.Now())
		switch {
		case !stored && wider != "":
			return operation.CodeNotFound.Errorf("%s: has no block of its own, but is in the blocked range %s", block.Name(clients), wider)
		case !stored:
			return operation.CodeNotFound.Errorf("%s: is not blocked", block.Name(clients))
		case wider != "" && len(answer.Notices) < operation.MaxFindings:
			answer.Notices = append(answer.Notices, spec.Fault{Key: string(block.Key(clients)), Problem: "is still in the blocked range " + wider})
		}
	}
	return write(c, ranges, func(clients netip.Prefix) kv.Op { return kv.Delete(block.Key(clients)) }, "unblocked", answer)
}

// widerBlock returns a blocked range that contains clients and is not among the sorted ranges removed, or "".
func widerBlock(view kv.View, clients netip.Prefix, removed []netip.Prefix, now time.Time) string {
	for bits := range clients.Bits() {
		wider := netip.PrefixFrom(clients.Addr(), bits).Masked()
		stored, there := view.Get(block.Key(wider))
		if !there {
			continue
		}
		b := block.Decode(stored)
		_, isRemoved := slices.BinarySearchFunc(removed, wider, netip.Prefix.Compare)
		if b != nil && now.Before(b.Until) && !isRemoved {
			return wider.String()
		}
	}
	return ""
}

// write executes one operation for each range, completes the answer, and responds with it.
func write(c *operation.Call, ranges []netip.Prefix, op func(netip.Prefix) kv.Op, message string, answer BlocksChanged) error {
	t := kv.Txn{Message: cmp.Or(c.Query["message"], message)}
	for _, clients := range ranges {
		t.Then = append(t.Then, op(clients))
		answer.Clients = append(answer.Clients, block.Name(clients))
	}
	w, err := c.Node.Write(c, t)
	if err != nil {
		return err
	}
	answer.Rev = w.Result.Rev.String()
	answer.Applied = w.Applied
	c.Answer(w.Status(), answer)
	return nil
}

func listBlocks(c *operation.Call) error {
	limit, err := strconv.Atoi(cmp.Or(c.Query["limit"], "0"))
	if err != nil || limit < 0 {
		return operation.CodeBadRequest.Errorf("limit %.80q: must be a number of blocks, or 0 for all", c.Query["limit"])
	}
	list := BlockList{Blocks: []Block{}, Now: c.Node.Now().UTC()}
	for b := range block.All(c.Node.View()) {
		if list.Now.Before(b.Until) {
			list.Blocks = append(list.Blocks, Block{Client: block.Name(b.Clients), Entry: b.Entry, By: b.By})
		}
	}
	slices.SortStableFunc(list.Blocks, func(x, y Block) int { return y.At.Compare(x.At) })
	list.Total = len(list.Blocks)
	if limit > 0 {
		list.Blocks = list.Blocks[:min(limit, list.Total)]
	}
	return c.OK(list)
}
