"""The mark `quick_cases`, which leaves some cases of a test in the quick tier, and marks the others as slow.

Unlike a mark on one parameter, it can select among combinations of parameters, including those of fixtures.
"""

from fnmatch import fnmatchcase

import pytest


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem():
    cases = yield
    if isinstance(cases, list) and cases and (mark := cases[0].get_closest_marker("quick_cases")):
        candidates, quick = {each for each in cases if not each.get_closest_marker("slow")}, set()
        for pattern in mark.args:
            matches = {each for each in candidates if fnmatchcase(each.callspec.id, pattern)}
            # Otherwise, renaming a parameter could remove a test from the quick tier unnoticed.
            if not matches:
                pytest.fail(f"{cases[0].originalname} has no quick case that matches {pattern!r}", pytrace=False)
            quick |= matches
        for each in candidates - quick:
            each.add_marker(pytest.mark.slow)
    return cases
