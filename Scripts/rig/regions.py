"""Time zones and locales for the programs under test, whose results must not depend on them."""

# The zones alternate between east and west of UTC. The locales have other calendars, digits, decimal marks or cases.
# ICU and Foundation have their own data, so the locales needn't be installed.
_REGIONS = [
    ("Pacific/Kiritimati", "tr_TR.UTF-8"),
    ("America/New_York", "th_TH.UTF-8"),
    ("Asia/Kathmandu", "de_DE.UTF-8"),
    ("America/St_Johns", "fa_IR.UTF-8"),
    ("Australia/Lord_Howe", "ar_SA.UTF-8"),
    ("Pacific/Pago_Pago", "ja_JP.UTF-8"),
]


def environment(number: int) -> dict[str, str]:
    """The environment variables of a region. Consecutive numbers have different regions."""
    zone, locale = _REGIONS[number % len(_REGIONS)]
    return {"TZ": zone, "LANG": locale}
