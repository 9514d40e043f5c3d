package drain

import (
	"strings"
	"testing"

	"grapevine/agent/service/instanceservice"
	"grapevine/internal/testing/testutil"
)

func TestGatewaysWithoutAnAnswerAreNamed(t *testing.T) {
	loss := trafficLoss{reports: instanceservice.Reports{Silent: []string{"edge-1"}}}
	notes := strings.Join(loss.unanswered(), "\n")
	testutil.Contains(t, notes, "gateway edge-1 has not said")
}
