// The functions of libpq that the source and the sink use. The library is loaded at run time, so nothing else depends on it.
#ifndef C_MARBLE_POSTGRES_H
#define C_MARBLE_POSTGRES_H

typedef struct pg_conn PGconn;
typedef struct pg_result PGresult;

typedef struct {
  char *keyword, *envvar, *compiled, *val, *label, *dispchar;
  int dispsize;
} PQconninfoOption;

#define MARBLE_LIBPQ_FUNCTIONS(X)                                               \
  X(PQconninfoOption *, conninfoParse, (const char *, char **))                 \
  X(void, conninfoFree, (PQconninfoOption *))                                   \
  X(PGconn *, connectdbParams, (const char *const *, const char *const *, int)) \
  X(int, pingParams, (const char *const *, const char *const *, int))           \
  X(void, finish, (PGconn *))                                                   \
  X(int, status, (const PGconn *))                                              \
  X(int, connectionNeedsPassword, (const PGconn *))                             \
  X(int, socket, (const PGconn *))                                              \
  X(int, backendPID, (const PGconn *))                                          \
  X(int, serverVersion, (const PGconn *))                                       \
  X(char *, errorMessage, (const PGconn *))                                     \
  X(int, sendQuery, (PGconn *, const char *))                                   \
  X(int, sendQueryParams, (PGconn *, const char *, int, const unsigned *,       \
                           const char *const *, const int *, const int *, int)) \
  X(int, consumeInput, (PGconn *))                                              \
  X(int, isBusy, (PGconn *))                                                    \
  X(PGresult *, getResult, (PGconn *))                                          \
  X(int, resultStatus, (const PGresult *))                                      \
  X(char *, resultErrorField, (const PGresult *, int))                          \
  X(char *, cmdTuples, (PGresult *))                                            \
  X(int, ntuples, (const PGresult *))                                           \
  X(int, nfields, (const PGresult *))                                           \
  X(char *, getvalue, (const PGresult *, int, int))                             \
  X(void, clear, (PGresult *))                                                  \
  X(int, getCopyData, (PGconn *, char **, int))                                 \
  X(int, putCopyData, (PGconn *, const void *, int))                            \
  X(int, putCopyEnd, (PGconn *, const char *))                                  \
  X(int, flush, (PGconn *))                                                     \
  X(void, freemem, (void *))

#define MARBLE_LIBPQ_MEMBER(result, name, arguments) result(*name) arguments;
typedef struct {
  MARBLE_LIBPQ_FUNCTIONS(MARBLE_LIBPQ_MEMBER)
} marble_libpq;

/// Returns NULL, or why the library can't be used.
const char *marble_libpq_load(const char *path);

/// Valid once the library is loaded.
const marble_libpq *marble_libpq_functions(void);

#endif
