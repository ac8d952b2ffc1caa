// What required targets have answered to the closing pieces of a source (P2 in forwarder/clients/pieces/RULES.md). The
// spool cannot tell which pieces a join lacks, and may forget a delivery before a stopped source asks.
//
// Each answer is one entry of source-<id>+pieces+joins.state (source_state.h). Numbers are little-endian:
//
//     32 bytes record id, u8 1 if the file was joined, and to the end: u16 number of each piece that the join lacks
//
// Only note_join_answer() writes the file. Threads: any.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "appliance/intake/sources/directory/drop/file_transfer.h"
#include "forwarder/clients/pieces/missing_pieces.h"
#include "forwarder/outcome.h"

namespace holdfast {

struct JoinAnswer {
  RecordId closing;
  bool is_joined = false;
  PieceNumbers missing{};
};

std::optional<JoinAnswer> decode_join_answer(std::string_view entry);

// `state` is the file of the transfers. If the answers are damaged, each closing piece counts as failed.
Result<std::vector<JoinAnswer>> load_join_answers(const SourceStateFile& state,
                                                  const std::vector<FileTransfer>& transfers);
// The answers of all targets together. Nothing if there is none.
std::optional<JoinAnswer> answer_to(const RecordId& closing, const std::vector<JoinAnswer>& answers);

// See SourceWithFiles::takes_over_join().
bool note_join_answer(const SourceStateFile& state, Spool& spool, const RecordId& closing, const Outcome& outcome);
// See SourceWithFiles::large_files().
std::vector<LargeFile> load_large_files(const SourceStateFile& state);

}  // namespace holdfast
