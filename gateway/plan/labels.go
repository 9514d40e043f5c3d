package plan

// LabelClosed marks generated routes whose resource can't be served.
const LabelClosed = "closed"
