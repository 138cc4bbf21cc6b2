# The open bugs that the test can find, by their IDs in ../shared/bugs. It has itself found those with N, which are described only
# here. Remove an entry when its bug is fixed.
#
# A violation is known if it has one of a symptom's `checks`, every pattern of `when` matches one of its circumstances, and none of
# `unless` does. `|` separates alternatives. result.json lists the circumstances: the API, the options, the episode's steps, the
# mistakes in force, and what the client asked for. The first entry that matches counts. `consequences` are like symptoms, but
# too general to count as finding the bug.
#
# `history` must show the failure, or else the run fails.
