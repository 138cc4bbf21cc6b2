"""What describes a suite. The list of suites is in suites.py."""

import dataclasses

from .host import CI_HOST


@dataclasses.dataclass(frozen=True)
class Suite:
    """A make target that runs tests."""

    name: str
    # One line, with the variables that a user can set.
    description: str
    # For `sh`. The Makefile defines $CARGO, $BUILD, $AS_TESTS and $OUT, and exports the variables of its command line.
    command: str
    # The code that the suite is there to test, and its harness: files, directories, or patterns whose `*` also matches `/`,
    # separated by spaces. A Markdown file counts only if the entry ends with `.md`.
    inputs: str = ""
    # An estimate for the short form on two cores, once everything is compiled. A recorded duration replaces it.
    seconds: int = 0
    # Names from `host.PREREQUISITES`. For a suite that runs `.ci/test`, those of all its tests, or some would be skipped.
    needs: tuple = ()
    # The variables of the short form, which CI runs, and of the full form, which runs every night.
    short: str = ""
    full: str = ""
    # Set for a suite that mostly waits. The suites of one lane share files, so they run in sequence, beside those of the
    # other lane. A suite without a lane is exclusive: it is bound by CPU, sensitive to timing, or replaces shared files.
    lane: str = ""
    # Why CI does not run the suite, although its host could.
    not_in_ci: str = ""
    # Set if the make target is not `test-NAME`.
    make_target: str = ""
    # What a host without caches needs before the suite can run. CI spends this only on a stale suite.
    setup_seconds: int = 0

    @property
    def target(self):
        return self.make_target or f"test-{self.name}"

    def make_command(self, full=False):
        return f"make {self.target} {self.full if full else self.short}".strip()

    def why_not_in_ci(self):
        """Returns why CI never chooses the suite, or an empty string if it can."""
        missing = [need for need in self.needs if need not in CI_HOST]
        return f"needs {' and '.join(missing)}" if missing else self.not_in_ci
