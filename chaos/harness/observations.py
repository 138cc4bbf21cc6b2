"""Records the latest results that a thread observed while polling, so that a timeout can report them."""

import functools
import threading

MAX_RESULT_CHARS = 500
thread_state = threading.local()


def clear():
    thread_state.results = {}


def recorded(function):
    """Decorator that records the latest result or exception of `function` for each set of arguments."""

    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        # Skip objects without a useful string form, such as a cluster.
        arguments = [str(arg) for arg in [*args, *kwargs.values()] if isinstance(arg, (str, int, list))]
        try:
            result = function(*args, **kwargs)
        except Exception as error:
            record(function.__name__, arguments, f"{type(error).__name__}: {error}")
            raise
        record(function.__name__, arguments, result)
        return result

    return wrapper


def record(name, arguments, result):
    if not hasattr(thread_state, "results"):
        clear()
    thread_state.results[f"{name} {' '.join(arguments)}"] = result


def format_lines():
    """Returns one line per recorded call."""
    return [
        f"    {call}: {str(result)[:MAX_RESULT_CHARS]}" for call, result in getattr(thread_state, "results", {}).items()
    ]
