# Prints `make help`. In the Makefile, `##@ TITLE` starts a group and `## TEXT` describes a target.
# Only the first group has descriptions, unless the variable `all` is set.
BEGIN { FS = ":[^#]*## "; WIDTH = 100 }

function flush() {
    if (names != "") print " " names
    names = ""
}

/^##@ / {
    flush()
    printf "%s%s:\n", groups++ ? "\n" : "", substr($0, 5)
}

/^[a-z0-9-]+:.*## / {
    if (groups == 1 || all) {
        printf all ? "  make %-21s %s\n" : "  make %-13s %s\n", $1, $2
        next
    }
    if (length(names " " $1) > WIDTH) flush()
    names = names " " $1
}

END { flush() }
