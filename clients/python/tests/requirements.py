"""What MarbleDB supports, for SQLAlchemy's dialect test suite."""

from sqlalchemy.testing import exclusions
from sqlalchemy.testing.requirements import SuiteRequirements

SUPPORTED = """
    array_type autocommit create_table_as ctes ctes_with_values date_historic datetime_historic datetime_interval
    datetime_literals datetime_timezone delete_from fetch_first fetch_no_order_by fetch_expression
    float_or_double_precision_behaves_generically infinity_floats intersect except_ isolation_level json_type
    legacy_unconditional_json_extract precision_numerics_many_significant_digits
    precision_numerics_retains_significant_digits regexp_match regexp_replace skip_autocommit_rollback
    supports_bitwise_and supports_bitwise_not supports_bitwise_or supports_bitwise_shift supports_bitwise_xor
    supports_distinct_on table_ddl_if_exists table_value_constructor timestamp_microseconds tuple_in unicode_ddl
    update_from uuid_data_type window_functions
    check_constraint_reflection create_or_replace_view create_temp_table_as expression_server_defaults has_temp_table
    index_ddl_if_exists indexes_check_column_order inline_check_constraint_reflection schema_create_delete schemas
    server_defaults temp_table_names temporary_views views
""".split()

# The tests of window_range are left out because they expect an order without ORDER BY.

#: The limits of the server, and the requirements that each rules out.
UNSUPPORTED = {
    "no sequences or generated keys": "autoincrement_insert autoincrement_without_sequence",
    "no foreign keys": "foreign_keys self_referential_foreign_keys foreign_key_constraint_reflection",
    "indexes have no order": "indexes_with_ascdesc reflect_indexes_with_ascdesc",
}


class Requirements(SuiteRequirements):
    def get_isolation_levels(self, config):
        return {"default": "REPEATABLE READ", "supported": ["REPEATABLE READ", "SERIALIZABLE", "AUTOCOMMIT"]}


for name in SUPPORTED:
    setattr(Requirements, name, property(lambda self: exclusions.open()))
for limit, names in UNSUPPORTED.items():
    for name in names.split():
        setattr(Requirements, name, property(lambda self, limit=limit: exclusions.closed(limit)))
