"""Waits for conditions."""

import inspect
import time

from chaos.harness import observations


def wait_until(check, seconds=60, interval=0.05, *, max_interval=0, errors=(OSError, AssertionError), description="the check passes"):
    """Calls `check` until it returns something true, and returns that. It may raise one of `errors` until then.

    The pause between calls is `interval` seconds. With a `max_interval`, it grows up to that, to a tenth of the time so far.
    After `seconds`, raises an `AssertionError` with the source of `check`, its last result and what it last observed.
    """
    start = time.monotonic()
    while True:
        observations.clear()
        try:
            if result := check():
                return result
            last_result, cause = repr(result), None
        except errors as error:
            last_result, cause = f"{type(error).__name__}: {error}", error
        elapsed = time.monotonic() - start
        if elapsed > seconds:
            lines = [
                f"timed out after {seconds} s waiting until {description}",
                f"  expected: {inspect.getsource(check).strip()}",
                f"  last result: {last_result}",
                *observations.format_lines(),
            ]
            raise AssertionError("\n".join(lines)) from cause
        time.sleep(max(interval, min(elapsed / 10, max_interval)))
