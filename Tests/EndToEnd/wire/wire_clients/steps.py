"""Prints one line for each step of a program, so that a run shows all steps that fail or differ."""


def step(name, function, *arguments, **options):
    try:
        print(f"{name}: {function(*arguments, **options)!r}")
    except Exception as error:
        print(f"{name}: FAILED {error!r}")
