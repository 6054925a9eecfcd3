// Fetches the rows of a result without busy waiting, and merges small chunks.
#pragma once

#include "duckdb/main/capi/capi_internal.hpp"

namespace marble {

using Chunk = duckdb::unique_ptr<duckdb::DataChunk>;

// The copy doesn't count toward DuckDB's memory limit.
constexpr duckdb::idx_t kMergedByteCountMax = 256 << 10;

// A filter in a scan leaves one chunk for every 2,048 scanned rows, and each would become a message. This never waits for rows.
inline Chunk MergedWithBuffered(Chunk first, duckdb::QueryResultStream<> &stream) {
  if (first->size() > STANDARD_VECTOR_SIZE / 2) return first;
  Chunk merged, next;
  duckdb::idx_t byte_count = first->GetDataSize();
  while (byte_count < kMergedByteCountMax && (!merged || merged->size() <= STANDARD_VECTOR_SIZE / 2)) {
    stream.TryFetch(next);
    if (!next) break;
    byte_count += next->GetDataSize();
    if (!merged) {
      merged = duckdb::make_uniq<duckdb::DataChunk>();
      merged->Initialize(duckdb::Allocator::DefaultAllocator(), stream.GetTypes());
      merged->Append(*first);
    }
    merged->Append(*next, duckdb::VectorAppendMode::ALLOW_RESIZE);
  }
  return std::move(merged ? merged : first);
}

inline void *FetchChunk(void *handle) {
  auto &result = *static_cast<duckdb_result *>(handle);
  auto *data = static_cast<duckdb::DuckDBResultData *>(result.internal_data);
  if (!data || !data->stream) return duckdb_fetch_chunk(result);
  auto &stream = *data->stream;
  // duckdb_fetch_chunk spins while another thread has the query's only task. That thread often waits for the node, which needs the core.
  duckdb::QueryResultState state;
  while (!IsObservable(state = stream.ExecuteTask())) {
    if (state != duckdb::QueryResultState::NOT_READY) stream.WaitForTask();
  }
  if (state == duckdb::QueryResultState::EXECUTION_ERROR) return nullptr;
  Chunk chunk(reinterpret_cast<duckdb::DataChunk *>(duckdb_fetch_chunk(result)));
  if (!chunk) return nullptr;
  try {
    return MergedWithBuffered(std::move(chunk), stream).release();
  } catch (const std::exception &error) {
    stream.SetError(duckdb::ErrorData(error));
    return nullptr;
  }
}

}  // namespace marble
