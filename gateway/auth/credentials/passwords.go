package credentials

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"net/netip"
	"runtime"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/ttlcache"
)

const (
	// A check takes up to a quarter of a second, so its result is cached. A wrong password is cached for wrongTTL. A
	// valid password stays cached until it was not used for validTTL. So a flood of wrong passwords does not affect
	// active users.
	validTTL, wrongTTL = 10 * time.Minute, 10 * time.Second
	// suspectFor is how long a client is a suspect after a wrong password for a name.
	suspectFor = time.Minute
	// maxResults is the maximum number of valid passwords, of wrong ones, and of suspects that are cached.
	maxResults   = 10_000
	passwordCost = 10
	// maxPassword is the maximum length of a password, in bytes. bcrypt can't use more.
	maxPassword = 72
)

// randomHash returns the hash of a random password. Passwords of unknown consumers are compared with it, so that
// the response time does not reveal which names exist.
var randomHash = sync.OnceValue(func() string {
	hash, err := HashPassword([]byte(rand.Text()))
	if err != nil { // only if the cost is invalid or the password is too long
		panic(err)
	}
	return hash
})

// passwords checks passwords and caches the results. It runs only a few checks at a time, because they need much
// CPU time.
type passwords struct {
	checks *queue
	// Wrong passwords have their own cache, so that they can't evict valid ones. valid has the time of each Put.
	valid    ttlcache.Cache[[sha256.Size]byte, time.Time]
	wrong    ttlcache.Cache[[sha256.Size]byte, struct{}]
	suspects ttlcache.Cache[suspect, struct{}]
}

// suspect is a client that has sent a wrong password for a name.
type suspect struct {
	client netip.Prefix
	name   [sha256.Size]byte // its hash, because names may be long
}

func newPasswords() *passwords {
	p := &passwords{checks: newQueue(max(1, runtime.GOMAXPROCS(0)/2))}
	p.valid.Capacity, p.wrong.Capacity, p.suspects.Capacity = maxResults, maxResults, maxResults
	return p
}

// attempt is a name and password that a client has sent.
type attempt struct {
	client         netip.Addr
	name, password string
}

// match reports whether the password is right for a consumer. The consumer is nil if the name is unknown. checked is
// false if ctx ends before the check starts, or if the client has too many checks waiting.
func (p *passwords) match(ctx context.Context, of *consumer, a attempt) (ok, checked bool) {
	hash := randomHash()
	if of != nil && of.Password != "" {
		hash = string(of.Password)
	}
	if a.password == "" || len(a.password) > maxPassword {
		return false, true
	}
	id := sha256.Sum256([]byte(hash + "\x00" + a.password))
	if ok, known := p.abort(id, time.Now()); known {
		return ok && of != nil, true
	}
	who := suspect{networkOf(a.client), sha256.Sum256([]byte(a.name))}
	exchange.WillBlock(ctx)
	if !p.checks.enter(ctx, who.client, p.isSuspect(who, time.Now())) {
		return false, false
	}
	defer p.checks.leave()
	ok, known := p.abort(id, time.Now()) // a client that opens several connections sends the same password on each
	if !known {
		ok = isPassword(hash, a.password)
		p.remember(id, ok, who, time.Now())
	}
	return ok && of != nil, true
}

func (p *passwords) abort(id [sha256.Size]byte, now time.Time) (ok, known bool) {
	since, ok := p.valid.Get(id, now)
	if !ok {
		_, known = p.wrong.Get(id, now)
		return false, known
	}
	if now.Sub(since) >= time.Second { // not for each request, because Put locks and allocates
		p.valid.Put(id, now, 1, now.Add(validTTL))
	}
	return true, true
}

func (p *passwords) isSuspect(who suspect, now time.Time) bool {
	_, is := p.suspects.Get(who, now)
	return is
}

func (p *passwords) remember(id [sha256.Size]byte, ok bool, who suspect, now time.Time) {
	if ok {
		p.valid.Put(id, now, 1, now.Add(validTTL))
		return
	}
	p.wrong.Put(id, struct{}{}, 1, now.Add(wrongTTL))
	p.suspects.Put(who, struct{}{}, 1, now.Add(suspectFor))
}

// HashPassword returns the bcrypt hash of a password, for spec.Consumer.Password. The password can have at most
// 72 bytes.
func HashPassword(password []byte) (string, error) {
	hash, err := bcrypt.GenerateFromPassword(password, passwordCost)
	return string(hash), err
}
