// Tells DuckDB that successive vectors of a column have the same dictionary, so that it hashes and filters each string only once.
#pragma once

#include "duckdb/common/vector/dictionary_vector.hpp"
#include "duckdb/common/vector/flat_vector.hpp"

namespace marble {
using namespace duckdb;

class ReusedDictionary {
public:
  void Identify(Vector &vector) {
    if (vector.GetVectorType() != VectorType::DICTIONARY_VECTOR || vector.GetType().id() != LogicalTypeId::VARCHAR) return;
    const Vector &strings = DictionaryVector::Child(vector);
    if (strings.GetVectorType() != VectorType::FLAT_VECTOR || strings.size() == 0) return;
    // The entry retains its strings, so others can't have their address.
    if (!entry || entry->data.size() != strings.size() || FlatVector::GetData(entry->data) != FlatVector::GetData(strings)) {
      static std::atomic<uint64_t> count;
      entry = make_buffer<DictionaryEntry>(Vector::Ref(strings));
      entry->id = "marble " + std::to_string(count++);
    }
    vector.BufferMutable().Cast<DictionaryBuffer>().SetEntry(entry);
  }

private:
  buffer_ptr<DictionaryEntry> entry;
};

}  // namespace marble
