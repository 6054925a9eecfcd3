#include "CMarbleKafka.h"

#include <dlfcn.h>
#include <string.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

#define MARBLE_CURL_FUNCTIONS(X) \
  X(void *, init, (void)) \
  X(int, setopt, (void *, int, ...)) \
  X(int, perform, (void *)) \
  X(int, getinfo, (void *, int, ...)) \
  X(const char *, strerror, (int)) \
  X(void, cleanup, (void *))

static marble_kafka rd_kafka;
static marble_avro avro;
static struct { MARBLE_CURL_FUNCTIONS(MARBLE_KAFKA_MEMBER) } curl_easy;

const marble_kafka *marble_kafka_functions(void) { return &rd_kafka; }
const marble_avro *marble_avro_functions(void) { return &avro; }

#define FIND(table, result, name, arguments) \
  table.name = (result(*) arguments)dlsym(library, #table "_" #name); \
  if (!table.name) return "it has no function " #table "_" #name;
#define FIND_KAFKA(...) FIND(rd_kafka, __VA_ARGS__)
#define FIND_AVRO(...) FIND(avro, __VA_ARGS__)
#define FIND_CURL(...) FIND(curl_easy, __VA_ARGS__)

const char *marble_kafka_load(const char *path) {
  void *library = dlopen(path, RTLD_LAZY | RTLD_LOCAL);
  if (!library) return dlerror();
  MARBLE_KAFKA_FUNCTIONS(FIND_KAFKA)
  // Earlier versions ignore the isolation level when they list offsets.
  return rd_kafka.version() < 0x01080000 ? "it is older than version 1.8" : NULL;
}

const char *marble_avro_load(const char *path) {
  void *library = dlopen(path, RTLD_LAZY | RTLD_LOCAL);
  if (!library) return dlerror();
  MARBLE_AVRO_FUNCTIONS(FIND_AVRO)
  return NULL;
}

const char *marble_curl_load(const char *path) {
  void *library = dlopen(path, RTLD_LAZY | RTLD_LOCAL);
  if (!library) return dlerror();
  MARBLE_CURL_FUNCTIONS(FIND_CURL)
  return NULL;
}

enum {
  CURLOPT_TIMEOUT = 13,
  CURLOPT_NOSIGNAL = 99,
  CURLOPT_WRITEDATA = 10001,
  CURLOPT_URL = 10002,
  CURLOPT_USERPWD = 10005,
  CURLOPT_POSTFIELDS = 10015,
  CURLOPT_HTTPHEADER = 10023,
  CURLOPT_SSLCERT = 10025,
  CURLOPT_CAINFO = 10065,
  CURLOPT_SSLKEY = 10087,
  CURLOPT_WRITEFUNCTION = 20011,
  CURLINFO_RESPONSE_CODE = 0x200002,
  CURLE_WRITE_ERROR = 23,
};

typedef struct {
  uint8_t *bytes;
  size_t size, capacity;
} response;

static size_t receive(char *bytes, size_t unit, size_t count, void *context) {
  response *body = context;
  size_t size = unit * count;
  if (size > body->capacity - body->size) return 0;
  memcpy(body->bytes + body->size, bytes, size);
  body->size += size;
  return size;
}

const char *marble_curl_request(const char *url, const char *json, const char *user_info, const char *ca_path,
                                const char *certificate_path, const char *key_path, uint8_t *body, size_t *size, long *status) {
  void *call = curl_easy.init();
  if (!call) return "libcurl failed to initialize";
  response received = {body, 0, *size};
  curl_easy.setopt(call, CURLOPT_TIMEOUT, 15L);
  curl_easy.setopt(call, CURLOPT_NOSIGNAL, 1L);
  curl_easy.setopt(call, CURLOPT_WRITEFUNCTION, receive);
  curl_easy.setopt(call, CURLOPT_WRITEDATA, &received);
  int code = curl_easy.setopt(call, CURLOPT_URL, url);
  // This has the layout of a curl_slist.
  struct { const char *line; void *next; } header = {"Content-Type: application/vnd.schemaregistry.v1+json", NULL};
  if (!code && *json) code = curl_easy.setopt(call, CURLOPT_HTTPHEADER, &header);
  if (!code && *json) code = curl_easy.setopt(call, CURLOPT_POSTFIELDS, json);
  if (!code && *user_info) code = curl_easy.setopt(call, CURLOPT_USERPWD, user_info);
  if (!code && *ca_path) code = curl_easy.setopt(call, CURLOPT_CAINFO, ca_path);
  if (!code && *certificate_path) code = curl_easy.setopt(call, CURLOPT_SSLCERT, certificate_path);
  if (!code && *key_path) code = curl_easy.setopt(call, CURLOPT_SSLKEY, key_path);
  if (!code) code = curl_easy.perform(call);
  curl_easy.getinfo(call, CURLINFO_RESPONSE_CODE, status);
  curl_easy.cleanup(call);
  *size = received.size;
  if (code == CURLE_WRITE_ERROR) return "the response is too large";
  return code ? curl_easy.strerror(code) : NULL;
}

void marble_kafka_limit_arenas(void) {
#ifdef __GLIBC__
  mallopt(M_ARENA_MAX, 2);
#endif
}
