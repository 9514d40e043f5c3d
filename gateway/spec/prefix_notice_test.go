package spec

import "testing"

func TestPrefixThatIsAddedTwice(t *testing.T) {
	const route = `{"path":"/a/{**r}","pathRemovePrefix":"/a","cluster":"c","transforms":{"forwardPrefix":true,"restorePaths":true}}`
	d, err := Decode("gateway/routes/r", []byte(route), FormJSON)
	if err != nil || len(d.Notices) != 1 || d.Notices[0].Field != "transforms.restorePaths" {
		t.Errorf("notices %v, error %v", d.Notices, err)
	}
}
