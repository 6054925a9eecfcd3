#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "marble_scan_hooks.h"

// DuckDB's C API as far as MarbleDB uses it. The library is loaded at run time, so that nothing needs it for building,
// nor where no SQL is used. Names, types and order of arguments are those of duckdb.h.

typedef uint64_t idx_t;
typedef int duckdb_state;  // 0: success
typedef int duckdb_type;

typedef struct _duckdb_database *duckdb_database;
typedef struct _duckdb_connection *duckdb_connection;
typedef struct _duckdb_config *duckdb_config;
typedef struct _duckdb_prepared_statement *duckdb_prepared_statement;
typedef struct _duckdb_extracted_statements *duckdb_extracted_statements;
typedef struct _duckdb_data_chunk *duckdb_data_chunk;
typedef struct _duckdb_vector *duckdb_vector;
typedef struct _duckdb_selection_vector *duckdb_selection_vector;
typedef struct _duckdb_logical_type *duckdb_logical_type;
typedef struct _duckdb_value *duckdb_value;
typedef struct _duckdb_error_data *duckdb_error_data;
typedef struct _duckdb_arrow_options *duckdb_arrow_options;
typedef struct _duckdb_arrow_converted_schema *duckdb_arrow_converted_schema;
typedef struct _duckdb_table_function *duckdb_table_function;
typedef struct _duckdb_scalar_function *duckdb_scalar_function;
typedef struct _duckdb_aggregate_function *duckdb_aggregate_function;
typedef void *duckdb_aggregate_state;
typedef struct _duckdb_bind_info *duckdb_bind_info;
typedef struct _duckdb_init_info *duckdb_init_info;
typedef struct _duckdb_function_info *duckdb_function_info;

typedef struct {
  idx_t deprecated_column_count;
  idx_t deprecated_row_count;
  idx_t deprecated_rows_changed;
  void *deprecated_columns;
  char *deprecated_error_message;
  void *internal_data;
} duckdb_result;

typedef struct {
  uint64_t lower;
  int64_t upper;
} duckdb_hugeint;

typedef struct {
  uint64_t lower;
  uint64_t upper;
} duckdb_uhugeint;

typedef struct {
  uint8_t width;
  uint8_t scale;
  duckdb_hugeint value;
} duckdb_decimal;

typedef struct {
  int32_t days;
} duckdb_date;

typedef struct {
  int64_t micros;
} duckdb_time;

typedef struct {
  int64_t nanos;
} duckdb_time_ns;

typedef struct {
  int64_t micros;
} duckdb_timestamp;

typedef struct {
  int64_t nanos;
} duckdb_timestamp_ns;

typedef struct {
  int32_t months;
  int32_t days;
  int64_t micros;
} duckdb_interval;

typedef void (*duckdb_delete_callback_t)(void *data);
typedef void (*duckdb_scalar_function_t)(duckdb_function_info info, duckdb_data_chunk input, duckdb_vector output);
typedef idx_t (*duckdb_aggregate_state_size)(duckdb_function_info info);
typedef void (*duckdb_aggregate_init_t)(duckdb_function_info info, duckdb_aggregate_state state);
typedef void (*duckdb_aggregate_destroy_t)(duckdb_aggregate_state *states, idx_t count);
typedef void (*duckdb_aggregate_update_t)(duckdb_function_info info, duckdb_data_chunk input, duckdb_aggregate_state *states);
typedef void (*duckdb_aggregate_combine_t)(duckdb_function_info info, duckdb_aggregate_state *source,
                                           duckdb_aggregate_state *target, idx_t count);
typedef void (*duckdb_aggregate_finalize_t)(duckdb_function_info info, duckdb_aggregate_state *source, duckdb_vector result,
                                            idx_t count, idx_t offset);
typedef void (*duckdb_table_function_bind_t)(duckdb_bind_info info);
typedef void (*duckdb_table_function_init_t)(duckdb_init_info info);
typedef void (*duckdb_table_function_t)(duckdb_function_info info, duckdb_data_chunk output);

#define MARBLE_DUCKDB_FUNCTIONS(F)                                                                       \
  F(const char *, library_version, (void))                                                               \
  F(void, free, (void *))                                                                                \
  F(duckdb_state, create_config, (duckdb_config *))                                                      \
  F(duckdb_state, set_config, (duckdb_config, const char *, const char *))                               \
  F(void, destroy_config, (duckdb_config *))                                                             \
  F(duckdb_state, open_ext, (const char *, duckdb_database *, duckdb_config, char **))                   \
  F(void, close, (duckdb_database *))                                                                    \
  F(duckdb_state, connect, (duckdb_database, duckdb_connection *))                                       \
  F(void, disconnect, (duckdb_connection *))                                                             \
  F(void, interrupt, (duckdb_connection))                                                                \
  F(idx_t, extract_statements, (duckdb_connection, const char *, duckdb_extracted_statements *))         \
  F(const char *, extract_statements_error, (duckdb_extracted_statements))                               \
  F(duckdb_state, prepare_extracted_statement,                                                           \
    (duckdb_connection, duckdb_extracted_statements, idx_t, duckdb_prepared_statement *))                \
  F(void, destroy_extracted, (duckdb_extracted_statements *))                                            \
  F(duckdb_state, query, (duckdb_connection, const char *, duckdb_result *))                             \
  F(const char *, prepare_error, (duckdb_prepared_statement))                                            \
  F(void, destroy_prepare, (duckdb_prepared_statement *))                                                \
  F(int, prepared_statement_type, (duckdb_prepared_statement))                                           \
  F(idx_t, prepared_statement_column_count, (duckdb_prepared_statement))                                 \
  F(const char *, prepared_statement_column_name, (duckdb_prepared_statement, idx_t))                    \
  F(duckdb_logical_type, prepared_statement_column_logical_type, (duckdb_prepared_statement, idx_t))     \
  F(idx_t, nparams, (duckdb_prepared_statement))                                                         \
  F(const char *, parameter_name, (duckdb_prepared_statement, idx_t))                                    \
  F(duckdb_logical_type, param_logical_type, (duckdb_prepared_statement, idx_t))                         \
  F(duckdb_state, bind_value, (duckdb_prepared_statement, idx_t, duckdb_value))                          \
  F(duckdb_state, execute_prepared_streaming, (duckdb_prepared_statement, duckdb_result *))              \
  F(const char *, result_error, (duckdb_result *))                                                       \
  F(int, result_error_type, (duckdb_result *))                                                           \
  F(void, destroy_result, (duckdb_result *))                                                             \
  F(idx_t, column_count, (duckdb_result *))                                                              \
  F(const char *, column_name, (duckdb_result *, idx_t))                                                 \
  F(duckdb_logical_type, column_logical_type, (duckdb_result *, idx_t))                                  \
  F(duckdb_data_chunk, fetch_chunk, (duckdb_result))                                                     \
  F(void, destroy_data_chunk, (duckdb_data_chunk *))                                                     \
  F(void, data_chunk_set_size, (duckdb_data_chunk, idx_t))                                               \
  F(duckdb_vector, data_chunk_get_vector, (duckdb_data_chunk, idx_t))                                    \
  F(idx_t, vector_size, (void))                                                                          \
  F(duckdb_logical_type, vector_get_column_type, (duckdb_vector))                                        \
  F(void *, vector_get_data, (duckdb_vector))                                                            \
  F(void, vector_ensure_validity_writable, (duckdb_vector))                                              \
  F(uint64_t *, vector_get_validity, (duckdb_vector))                                                    \
  F(void, vector_reference_vector, (duckdb_vector, duckdb_vector))                                       \
  F(duckdb_selection_vector, create_selection_vector, (idx_t))                                           \
  F(void, destroy_selection_vector, (duckdb_selection_vector))                                           \
  F(uint32_t *, selection_vector_get_data_ptr, (duckdb_selection_vector))                                \
  F(void, slice_vector, (duckdb_vector, duckdb_selection_vector, idx_t))                                 \
  F(void, destroy_logical_type, (duckdb_logical_type *))                                                 \
  F(duckdb_type, get_type_id, (duckdb_logical_type))                                                     \
  F(char *, logical_type_get_alias, (duckdb_logical_type))                                               \
  F(uint32_t, enum_dictionary_size, (duckdb_logical_type))                                               \
  F(char *, enum_dictionary_value, (duckdb_logical_type, idx_t))                                         \
  F(duckdb_logical_type, list_type_child_type, (duckdb_logical_type))                                    \
  F(duckdb_logical_type, array_type_child_type, (duckdb_logical_type))                                   \
  F(duckdb_logical_type, struct_type_child_type, (duckdb_logical_type, idx_t))                           \
  F(char *, struct_type_child_name, (duckdb_logical_type, idx_t))                                        \
  F(duckdb_logical_type, union_type_member_type, (duckdb_logical_type, idx_t))                           \
  F(duckdb_vector, list_vector_get_child, (duckdb_vector))                                               \
  F(duckdb_vector, array_vector_get_child, (duckdb_vector))                                              \
  F(duckdb_vector, struct_vector_get_child, (duckdb_vector, idx_t))                                      \
  F(void, connection_get_arrow_options, (duckdb_connection, duckdb_arrow_options *))                     \
  F(void, destroy_arrow_options, (duckdb_arrow_options *))                                               \
  F(duckdb_error_data, to_arrow_schema,                                                                  \
    (duckdb_arrow_options, duckdb_logical_type *, const char **, idx_t, void *))                         \
  F(duckdb_error_data, data_chunk_to_arrow, (duckdb_arrow_options, duckdb_data_chunk, void *))           \
  F(duckdb_error_data, schema_from_arrow, (duckdb_connection, void *, duckdb_arrow_converted_schema *))  \
  F(duckdb_error_data, data_chunk_from_arrow,                                                            \
    (duckdb_connection, void *, duckdb_arrow_converted_schema, duckdb_data_chunk *))                     \
  F(void, destroy_arrow_converted_schema, (duckdb_arrow_converted_schema *))                             \
  F(bool, error_data_has_error, (duckdb_error_data))                                                     \
  F(const char *, error_data_message, (duckdb_error_data))                                               \
  F(void, destroy_error_data, (duckdb_error_data *))                                                     \
  F(duckdb_value, create_null_value, (void))                                                             \
  F(duckdb_value, create_bool, (bool))                                                                   \
  F(duckdb_value, create_int32, (int32_t))                                                               \
  F(duckdb_value, create_int64, (int64_t))                                                               \
  F(duckdb_value, create_uint64, (uint64_t))                                                             \
  F(duckdb_value, create_float, (float))                                                                 \
  F(duckdb_value, create_double, (double))                                                               \
  F(duckdb_value, create_varchar_length, (const char *, idx_t))                                          \
  F(duckdb_value, create_blob, (const uint8_t *, idx_t))                                                 \
  F(duckdb_value, create_hugeint, (duckdb_hugeint))                                                      \
  F(duckdb_value, create_uhugeint, (duckdb_uhugeint))                                                    \
  F(duckdb_value, create_decimal, (duckdb_decimal))                                                      \
  F(duckdb_value, create_interval, (duckdb_interval))                                                    \
  F(duckdb_value, create_date, (duckdb_date))                                                            \
  F(duckdb_value, create_time, (duckdb_time))                                                            \
  F(duckdb_value, create_time_ns, (duckdb_time_ns))                                                      \
  F(duckdb_value, create_timestamp, (duckdb_timestamp))                                                  \
  F(duckdb_value, create_timestamp_tz, (duckdb_timestamp))                                               \
  F(duckdb_value, create_timestamp_ns, (duckdb_timestamp_ns))                                            \
  F(duckdb_value, create_list_value, (duckdb_logical_type, duckdb_value *, idx_t))                       \
  F(duckdb_value, create_struct_value, (duckdb_logical_type, duckdb_value *))                            \
  F(duckdb_value, create_map_value, (duckdb_logical_type, duckdb_value *, duckdb_value *, idx_t))        \
  F(int64_t, get_int64, (duckdb_value))                                                                  \
  F(char *, get_varchar, (duckdb_value))                                                                 \
  F(void, destroy_value, (duckdb_value *))                                                               \
  F(duckdb_logical_type, create_logical_type, (duckdb_type))                                             \
  F(idx_t, data_chunk_get_size, (duckdb_data_chunk))                                                     \
  F(duckdb_scalar_function, create_scalar_function, (void))                                              \
  F(void, destroy_scalar_function, (duckdb_scalar_function *))                                           \
  F(void, scalar_function_set_name, (duckdb_scalar_function, const char *))                              \
  F(void, scalar_function_set_volatile, (duckdb_scalar_function))                                        \
  F(void, scalar_function_add_parameter, (duckdb_scalar_function, duckdb_logical_type))                  \
  F(void, scalar_function_set_return_type, (duckdb_scalar_function, duckdb_logical_type))                \
  F(void, scalar_function_set_extra_info, (duckdb_scalar_function, void *, duckdb_delete_callback_t))    \
  F(void, scalar_function_set_function, (duckdb_scalar_function, duckdb_scalar_function_t))              \
  F(duckdb_state, register_scalar_function, (duckdb_connection, duckdb_scalar_function))                 \
  F(void *, scalar_function_get_extra_info, (duckdb_function_info))                                      \
  F(void, scalar_function_set_error, (duckdb_function_info, const char *))                               \
  F(void, scalar_function_set_special_handling, (duckdb_scalar_function))                                \
  F(void, vector_assign_string_element_len, (duckdb_vector, idx_t, const void *, idx_t))                 \
  F(duckdb_type, decimal_internal_type, (duckdb_logical_type))                                           \
  F(duckdb_aggregate_function, create_aggregate_function, (void))                                        \
  F(void, destroy_aggregate_function, (duckdb_aggregate_function *))                                     \
  F(void, aggregate_function_set_name, (duckdb_aggregate_function, const char *))                        \
  F(void, aggregate_function_add_parameter, (duckdb_aggregate_function, duckdb_logical_type))            \
  F(void, aggregate_function_set_return_type, (duckdb_aggregate_function, duckdb_logical_type))          \
  F(void, aggregate_function_set_functions,                                                              \
    (duckdb_aggregate_function, duckdb_aggregate_state_size, duckdb_aggregate_init_t,                    \
     duckdb_aggregate_update_t, duckdb_aggregate_combine_t, duckdb_aggregate_finalize_t))                \
  F(void, aggregate_function_set_destructor, (duckdb_aggregate_function, duckdb_aggregate_destroy_t))    \
  F(void, aggregate_function_set_special_handling, (duckdb_aggregate_function))                          \
  F(void, aggregate_function_set_extra_info,                                                             \
    (duckdb_aggregate_function, void *, duckdb_delete_callback_t))                                       \
  F(void *, aggregate_function_get_extra_info, (duckdb_function_info))                                   \
  F(void, aggregate_function_set_error, (duckdb_function_info, const char *))                            \
  F(duckdb_state, register_aggregate_function, (duckdb_connection, duckdb_aggregate_function))           \
  F(duckdb_table_function, create_table_function, (void))                                                \
  F(void, destroy_table_function, (duckdb_table_function *))                                             \
  F(void, table_function_set_name, (duckdb_table_function, const char *))                                \
  F(void, table_function_add_parameter, (duckdb_table_function, duckdb_logical_type))                    \
  F(void, table_function_set_extra_info, (duckdb_table_function, void *, duckdb_delete_callback_t))      \
  F(void, table_function_set_bind, (duckdb_table_function, duckdb_table_function_bind_t))                \
  F(void, table_function_set_init, (duckdb_table_function, duckdb_table_function_init_t))                \
  F(void, table_function_set_local_init, (duckdb_table_function, duckdb_table_function_init_t))          \
  F(void, table_function_set_function, (duckdb_table_function, duckdb_table_function_t))                 \
  F(void, table_function_supports_projection_pushdown, (duckdb_table_function, bool))                    \
  F(duckdb_state, register_table_function, (duckdb_connection, duckdb_table_function))                   \
  F(void *, bind_get_extra_info, (duckdb_bind_info))                                                     \
  F(duckdb_value, bind_get_parameter, (duckdb_bind_info, idx_t))                                         \
  F(void, bind_add_result_column, (duckdb_bind_info, const char *, duckdb_logical_type))                 \
  F(void, bind_set_bind_data, (duckdb_bind_info, void *, duckdb_delete_callback_t))                      \
  F(void, bind_set_cardinality, (duckdb_bind_info, idx_t, bool))                                         \
  F(void, bind_set_error, (duckdb_bind_info, const char *))                                              \
  F(void *, init_get_bind_data, (duckdb_init_info))                                                      \
  F(idx_t, init_get_column_count, (duckdb_init_info))                                                    \
  F(idx_t, init_get_column_index, (duckdb_init_info, idx_t))                                             \
  F(void, init_set_init_data, (duckdb_init_info, void *, duckdb_delete_callback_t))                      \
  F(void, init_set_max_threads, (duckdb_init_info, idx_t))                                               \
  F(void, init_set_error, (duckdb_init_info, const char *))                                              \
  F(void *, function_get_init_data, (duckdb_function_info))                                              \
  F(void *, function_get_local_init_data, (duckdb_function_info))                                        \
  F(void, function_set_error, (duckdb_function_info, const char *))

#define MARBLE_DUCKDB_MEMBER(result, name, arguments) result(*name) arguments;

/// The library's functions, without `duckdb_` in front.
typedef struct {
  MARBLE_DUCKDB_FUNCTIONS(MARBLE_DUCKDB_MEMBER)
  /// Null before DuckDB 2.0, which added the type.
  duckdb_value (*create_timestamp_tz_ns)(duckdb_timestamp_ns);
} marble_duckdb;

/// Loads the library that this process uses, and finds its functions. To be called once, before anything else.
///
/// Returns null on success, else what the system says, or the name of a function that the library lacks.
const char *marble_duckdb_load(const char *path);

/// Loads the scan hooks that are in the same folder as the loaded library. Returns null unless they were built for it.
const marble_scan_hooks_library *marble_duckdb_load_scan_hooks(void);

/// The functions of the library that was loaded.
const marble_duckdb *marble_duckdb_functions(void);
