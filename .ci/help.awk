# Prints the documented targets of makefiles. groups has the form "TITLE: TARGET...; ...". A target in no group is an error.
/^[a-z-]+:.*## / { text[$1] = $2 }
END {
	count = split(groups, group, /; */)
	for (i = 1; i <= count; i++) {
		if (split(group[i], part, /: /) != 2) continue
		printf "%s%s\n", (i > 1 ? "\n" : ""), part[1]
		targets = split(part[2], target, / /)
		for (j = 1; j <= targets; j++) {
			printf "  %-23s %s\n", target[j], text[target[j]]
			delete text[target[j]]
		}
	}
	for (name in text) {
		print "add the target " name " to HELP in the Makefile" >"/dev/stderr"
		exit 1
	}
}
