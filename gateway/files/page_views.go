package files

import "grapevine/gateway/exchange"

// sharedPath is the path of a request that goes to the files or to a service, depending on whether it is a page view.
var sharedPath exchange.Slot[[]byte]

// TakesPageView reports whether a GET or HEAD for a path that a service announces is a page view of the application.
// Whoever then responds, the caller must call VaryByPageView.
func (f *Files) TakesPageView(x *exchange.Exchange, path []byte) bool {
	if !f.pageViewsFirst || x.Request.Upgrade != "" || f.isAPI(path) {
		return false
	}
	sharedPath.Set(x, path)
	return isPageView(x, path)
}

// VaryByPageView adds the headers by which TakesPageView has decided to Vary.
func VaryByPageView(x *exchange.Exchange) {
	if path := sharedPath.Get(x); path != nil {
		varyByPageView(x, path)
	}
}
