package finding

import (
	"cmp"
	"slices"
)

// Kind declares an alarm, which a node raises about itself, or a problem, which the API derives from the statistics of all nodes.
type Kind struct {
	Code string
	// Severity is Warning by default. The severity of a problem follows from its Rank.
	Severity Severity
	// MayBeCritical says that the code that reports it raises the severity while clients are refused.
	MayBeCritical bool
	// Doctor says whether it fails agent doctor on the node that has it. By default an alarm does, and a problem doesn't, because
	// clients can cause many problems. Scripts depend on it.
	Doctor Level

	// Rank, Title and Command are for the list of problems. Title is a format, and the id of a route or cluster may follow Command.
	Rank           Rank
	Title, Command string

	// Remedy says what to do about an alarm, and ends its Sentence. QuietRemedy is left out of the sentence. If the remedy
	// depends on the case, the code that raises the alarm sets it. For a problem, Remedy ends the cause where it applies,
	// and only agent doctor shows QuietRemedy.
	Remedy, QuietRemedy string

	// Meaning is the text in docs/reference/alarms.md.
	Meaning string
}

// Level is the level of a row of agent doctor.
type Level string

// A row with LevelProblem makes agent doctor exit with 1.
const (
	LevelProblem Level = "problem"
	LevelAdvice  Level = "advice"
)

// StatusCommand shows all alarms of a node. agent doctor can't ask another node.
const StatusCommand = "agent status"

// Rank orders the kinds of problems, the worst first.
type Rank int

// These are the ranks. Those up to RankBreaker are critical.
const (
	RankOutage Rank = iota + 1
	RankWrites
	RankCriticalAlarm
	RankFailingRoute
	RankBreaker
	RankDegradedRoute
	RankNarrowedRoute
	RankCluster
	RankMaintenance
	RankFiles
	RankResources
	RankDeadNode
	RankNode
	RankDestination
	RankAlarm
	RankOtherRoute
	RankQueue
)

// Severity returns the severity of the problems with this rank.
func (r Rank) Severity() Severity {
	if r <= RankBreaker {
		return Critical
	}
	return Warning
}

// These lists have the declared kinds, in the order of their declaration. They don't change after the package's initialization.
var AlarmKinds, WaitingKinds, ProblemKinds []Kind

// AlarmKind returns the kind of an alarm, or of a reason for not being ready. The code may come from a newer node.
func AlarmKind(code string) Kind {
	for _, kinds := range [][]Kind{AlarmKinds, WaitingKinds} {
		if i := slices.IndexFunc(kinds, func(k Kind) bool { return k.Code == code }); i >= 0 {
			return kinds[i]
		}
	}
	return withDefaults(Kind{Code: code})
}

// ProblemKind returns the kind of an entry in the list of problems. For an alarm or an unknown code, it returns a kind that is only
// advice.
func ProblemKind(code string) Kind {
	if i := slices.IndexFunc(ProblemKinds, func(k Kind) bool { return k.Code == code }); i >= 0 {
		return ProblemKinds[i]
	}
	return Kind{Code: code, Doctor: LevelAdvice}
}

func withDefaults(k Kind) Kind {
	k.Doctor = cmp.Or(k.Doctor, LevelProblem)
	k.Severity = cmp.Or(k.Severity, Warning)
	k.Rank = cmp.Or(k.Rank, RankAlarm)
	k.Title = cmp.Or(k.Title, "Alarm")
	k.Command = cmp.Or(k.Command, StatusCommand)
	return k
}

func alarm(k Kind) Kind {
	k = withDefaults(k)
	AlarmKinds = append(AlarmKinds, k)
	return k
}

func waiting(k Kind) Kind {
	k = withDefaults(k)
	WaitingKinds = append(WaitingKinds, k)
	return k
}

func problem(k Kind) Kind {
	k.Severity = k.Rank.Severity()
	k.Doctor = cmp.Or(k.Doctor, LevelAdvice)
	ProblemKinds = append(ProblemKinds, k)
	return k
}
