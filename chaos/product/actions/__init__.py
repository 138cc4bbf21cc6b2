"""What a step can do. The step `protect shop admin jwt` calls `protect(session, "shop", "admin", "jwt")`."""

ACTIONS = {}


def action(*commands):
    """Registers a function. `commands` are the writing commands of `torii` that it runs."""

    def register(function):
        function.commands = commands
        ACTIONS[function.__name__.replace("_", "-")] = function
        return function

    return register


from chaos.product.actions import bursts, edits, faults, operations, recovery, sabotage, vault, viewer, writes  # noqa: E402, F401
