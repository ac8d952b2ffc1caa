// What keeping and reading share: a record's trusted time, and a walk through a pack. Threads: any.
#pragma once

#include <functional>

#include "spool/engine/records/record_reader.h"

namespace holdfast {

// It points into `opened`.
RecordStamp stamp_of(const OpenedBody& opened);
// When this spool accepted the record, and when its first site did. Empty if no trusted clock tells.
std::optional<Nanoseconds> trusted_local_time(const Storage& storage, const RecordStamp& stamp);
std::optional<Nanoseconds> trusted_first_time(const Storage& storage, const RecordStamp& stamp);

struct SequenceRange {
  Sequence first = 0, last = UINT64_MAX;
  bool contains(Sequence sequence) const { return sequence >= first && sequence <= last; }
};

// Visits the members in `range`, which the visitor may shorten. False: some of them may be unreadable.
using PackVisitor = std::function<Result<void>(const DecodedChunk&, std::size_t member)>;
Result<bool> walk_pack(const Storage& storage, const PackContent& content, const SequenceRange& range,
                       const PackVisitor& visit);
OpenedBody open_member(const Storage& storage, const DecodedChunk& chunk, std::size_t member);

// Both are empty if the content is missing or damaged. Errors are those of is_spool_failure().
Result<std::optional<OpenedBody>> if_readable(Result<BodyOrReason> read);
Result<std::optional<PackContent>> if_readable(Result<std::optional<PackContent>> read);

}  // namespace holdfast
