// The parts of librdkafka, libavro and libcurl that Kafka sources and sinks use. They are loaded at run time, and their headers are not needed.
#pragma once
#include <stddef.h>
#include <stdint.h>

typedef struct marble_kafka_opaque *marble_kafka_ref;

typedef struct {
  int error;
  marble_kafka_ref topic;
  int32_t partition;
  const void *value;
  size_t value_size;
  const void *key;
  size_t key_size;
  int64_t offset;
  void *opaque;
} marble_kafka_message;

typedef struct {
  char *topic;
  int32_t partition;
  int64_t offset;
  void *metadata;
  size_t metadata_size;
  void *opaque;
  int error;
  void *internal;
} marble_kafka_partition;

typedef struct {
  int count, capacity;
  marble_kafka_partition *items;
} marble_kafka_partitions;

typedef struct {
  char *name;
  int partition_count;
  void *partitions;
  int error;
} marble_kafka_topic;

typedef struct {
  int broker_count;
  void *brokers;
  int topic_count;
  marble_kafka_topic *topics;
  int32_t answering_broker;
} marble_kafka_metadata;

#define MARBLE_KAFKA_FUNCTIONS(X) \
  X(int, version, (void)) \
  X(const char *, err2str, (int)) \
  X(int, last_error, (void)) \
  X(marble_kafka_ref, conf_new, (void)) \
  X(void, conf_destroy, (marble_kafka_ref)) \
  X(int, conf_set, (marble_kafka_ref, const char *, const char *, char *, size_t)) \
  X(void, conf_set_events, (marble_kafka_ref, int)) \
  X(void, conf_set_log_cb, (marble_kafka_ref, void *)) \
  X(void, conf_set_connect_cb, (marble_kafka_ref, void *)) \
  X(marble_kafka_ref, new, (int, marble_kafka_ref, char *, size_t)) \
  X(void, destroy, (marble_kafka_ref)) \
  X(char *, clusterid, (marble_kafka_ref, int)) \
  X(void, mem_free, (marble_kafka_ref, void *)) \
  X(marble_kafka_ref, topic_new, (marble_kafka_ref, const char *, marble_kafka_ref)) \
  X(void, topic_destroy, (marble_kafka_ref)) \
  X(marble_kafka_ref, queue_new, (marble_kafka_ref)) \
  X(marble_kafka_ref, queue_get_main, (marble_kafka_ref)) \
  X(marble_kafka_ref, queue_poll, (marble_kafka_ref, int)) \
  X(void, queue_destroy, (marble_kafka_ref)) \
  X(int, event_error, (marble_kafka_ref)) \
  X(const char *, event_error_string, (marble_kafka_ref)) \
  X(void, event_destroy, (marble_kafka_ref)) \
  X(int, metadata, (marble_kafka_ref, int, marble_kafka_ref, const marble_kafka_metadata **, int)) \
  X(void, metadata_destroy, (const marble_kafka_metadata *)) \
  X(marble_kafka_partitions *, topic_partition_list_new, (int)) \
  X(marble_kafka_partition *, topic_partition_list_add, (marble_kafka_partitions *, const char *, int32_t)) \
  X(void, topic_partition_list_destroy, (marble_kafka_partitions *)) \
  X(int, offsets_for_times, (marble_kafka_ref, marble_kafka_partitions *, int)) \
  X(int, consume_start_queue, (marble_kafka_ref, int32_t, int64_t, marble_kafka_ref)) \
  X(int, consume_stop, (marble_kafka_ref, int32_t)) \
  X(marble_kafka_message *, consume_queue, (marble_kafka_ref, int)) \
  X(int64_t, message_timestamp, (const marble_kafka_message *, int *)) \
  X(int, message_headers, (const marble_kafka_message *, marble_kafka_ref *)) \
  X(int, header_get_last, (marble_kafka_ref, const char *, const void **, size_t *)) \
  X(void, conf_set_opaque, (marble_kafka_ref, void *)) \
  X(void, conf_set_dr_msg_cb, (marble_kafka_ref, void (*)(marble_kafka_ref, const marble_kafka_message *, void *))) \
  X(void, conf_set_error_cb, (marble_kafka_ref, void (*)(marble_kafka_ref, int, const char *, void *))) \
  X(int32_t, msg_partitioner_murmur2, (marble_kafka_ref, const void *, size_t, int32_t, void *, void *)) \
  X(int, produce_batch, (marble_kafka_ref, int32_t, int, marble_kafka_message *, int)) \
  X(int, poll, (marble_kafka_ref, int)) \
  X(int, flush, (marble_kafka_ref, int)) \
  X(int, fatal_error, (marble_kafka_ref, char *, size_t)) \
  X(marble_kafka_ref, init_transactions, (marble_kafka_ref, int)) \
  X(marble_kafka_ref, begin_transaction, (marble_kafka_ref)) \
  X(marble_kafka_ref, commit_transaction, (marble_kafka_ref, int)) \
  X(marble_kafka_ref, abort_transaction, (marble_kafka_ref, int)) \
  X(int, error_code, (marble_kafka_ref)) \
  X(const char *, error_string, (marble_kafka_ref)) \
  X(void, error_destroy, (marble_kafka_ref)) \
  X(marble_kafka_ref, AdminOptions_new, (marble_kafka_ref, int)) \
  X(int, AdminOptions_set_broker, (marble_kafka_ref, int32_t, char *, size_t)) \
  X(void, AdminOptions_destroy, (marble_kafka_ref)) \
  X(marble_kafka_ref, NewTopic_new, (const char *, int, int, char *, size_t)) \
  X(int, NewTopic_set_config, (marble_kafka_ref, const char *, const char *)) \
  X(void, NewTopic_destroy, (marble_kafka_ref)) \
  X(void, CreateTopics, (marble_kafka_ref, marble_kafka_ref *, size_t, marble_kafka_ref, marble_kafka_ref)) \
  X(const marble_kafka_ref *, CreateTopics_result_topics, (marble_kafka_ref, size_t *)) \
  X(int, topic_result_error, (marble_kafka_ref)) \
  X(marble_kafka_ref, ConfigResource_new, (int, const char *)) \
  X(int, ConfigResource_error, (marble_kafka_ref)) \
  X(const marble_kafka_ref *, ConfigResource_configs, (marble_kafka_ref, size_t *)) \
  X(void, ConfigResource_destroy, (marble_kafka_ref)) \
  X(void, DescribeConfigs, (marble_kafka_ref, marble_kafka_ref *, size_t, marble_kafka_ref, marble_kafka_ref)) \
  X(const marble_kafka_ref *, DescribeConfigs_result_resources, (marble_kafka_ref, size_t *)) \
  X(const char *, ConfigEntry_name, (marble_kafka_ref)) \
  X(const char *, ConfigEntry_value, (marble_kafka_ref)) \
  X(void, message_destroy, (marble_kafka_message *))

typedef struct {
  const struct marble_avro_methods *methods;
  void *instance;
} marble_avro_value;

// The beginning of avro_value_iface_t.
typedef struct marble_avro_methods {
  void *incref_iface;
  void (*decref_iface)(const struct marble_avro_methods *);
  void *incref, *decref, *reset, *get_type, *get_schema;
  int (*get_boolean)(const void *, const void *, int *);
  int (*get_bytes)(const void *, const void *, const void **, size_t *);
  void *grab_bytes;
  int (*get_double)(const void *, const void *, double *);
  int (*get_float)(const void *, const void *, float *);
  int (*get_int)(const void *, const void *, int32_t *);
  int (*get_long)(const void *, const void *, int64_t *);
  void *get_null;
  int (*get_string)(const void *, const void *, const void **, size_t *);
  void *grab_string;
  int (*get_enum)(const void *, const void *, int *);
  int (*get_fixed)(const void *, const void *, const void **, size_t *);
  void *grab_fixed, *setters[14];
  int (*get_size)(const void *, const void *, size_t *);
  int (*get_by_index)(const void *, const void *, size_t, marble_avro_value *, const char **);
  void *get_by_name;
  int (*get_discriminant)(const void *, const void *, int *);
  int (*get_current_branch)(const void *, const void *, marble_avro_value *);
} marble_avro_methods;

#define MARBLE_AVRO_FUNCTIONS(X) \
  X(const char *, strerror, (void)) \
  X(int, schema_from_json_length, (const char *, size_t, marble_kafka_ref *)) \
  X(int, schema_decref, (marble_kafka_ref)) \
  X(const marble_avro_methods *, generic_class_from_schema, (marble_kafka_ref)) \
  X(int, generic_value_new, (const marble_avro_methods *, marble_avro_value *)) \
  X(marble_kafka_ref, reader_memory, (const void *, int64_t)) \
  X(void, reader_free, (marble_kafka_ref)) \
  X(int, value_read, (marble_kafka_ref, marble_avro_value *)) \
  X(void, value_decref, (marble_avro_value *))

#define MARBLE_KAFKA_MEMBER(result, name, arguments) result(*name) arguments;
typedef struct { MARBLE_KAFKA_FUNCTIONS(MARBLE_KAFKA_MEMBER) } marble_kafka;
typedef struct { MARBLE_AVRO_FUNCTIONS(MARBLE_KAFKA_MEMBER) } marble_avro;

// Each returns NULL, or why the library can't be used.
const char *marble_kafka_load(const char *path);
const char *marble_avro_load(const char *path);
const char *marble_curl_load(const char *path);

const marble_kafka *marble_kafka_functions(void);
const marble_avro *marble_avro_functions(void);

// An HTTP GET, or a POST of `json`, that follows no redirects. Empty strings are unset.
// `size` is first the capacity of `body`, then the response's size.
// Returns NULL, or why there is no response.
const char *marble_curl_request(const char *url, const char *json, const char *user_info, const char *ca_path,
                                const char *certificate_path, const char *key_path, uint8_t *body, size_t *size, long *status);

// Affects the whole process. Batches pass between threads, and glibc would retain their freed memory once for each thread.
void marble_kafka_limit_arenas(void);
