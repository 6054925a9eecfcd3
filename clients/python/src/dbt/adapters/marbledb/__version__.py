"""dbt reads the adapter's version here."""

import marbledb

version = marbledb.__version__
