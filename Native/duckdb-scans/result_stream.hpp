// Fetches the rows of a result without busy waiting.
#pragma once

#include "duckdb/main/capi/capi_internal.hpp"

namespace marble {

// duckdb_fetch_chunk spins while another thread has the query's only task. That thread often waits for the node, which needs the core.
inline void *FetchChunk(void *handle) {
  auto &result = *static_cast<duckdb_result *>(handle);
  auto *data = static_cast<duckdb::DuckDBResultData *>(result.internal_data);
  if (data && data->stream) {
    duckdb::QueryResultState state;
    while (!IsObservable(state = data->stream->ExecuteTask())) {
      if (state != duckdb::QueryResultState::NOT_READY) data->stream->WaitForTask();
    }
    if (state == duckdb::QueryResultState::EXECUTION_ERROR) return nullptr;
  }
  return duckdb_fetch_chunk(result);
}

}  // namespace marble
