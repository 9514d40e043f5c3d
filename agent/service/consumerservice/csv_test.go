package consumerservice

import "testing"

func TestNamesStayText(t *testing.T) {
	for name, want := range map[string]string{
		"acme": "acme", "market-1": "market-1", "ann@example.com": "ann@example.com", "élodie": "élodie", "": "",
		"007": "'007", "1e5": "'1e5", "2026-12": "'2026-12", "true": "'true", "mar-1": "'mar-1", "sept2": "'sept2",
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", " =1": "' =1", "\t=1": `'\t=1`, "a\n=1": `a\n=1`, "a;=1": "a;'=1",
	} {
		if got := asText(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
