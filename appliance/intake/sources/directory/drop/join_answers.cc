#include "appliance/intake/sources/directory/drop/join_answers.h"

#include <algorithm>
#include <mutex>
#include <utility>

namespace holdfast {
namespace {

// Of a file's pieces. A store that keeps losing them must not use up a metered link.
constexpr std::uint32_t kMostResentMultiple = 2;

SourceStateFile join_answers_file(const SourceStateFile& state) {
  return state.with_suffix("+joins", "join answers");
}

std::string encode_join_answer(const JoinAnswer& answer) {
  Bytes bytes;
  ByteWriter out(bytes);
  out.raw(answer.closing.bytes);
  out.u8(answer.is_joined ? 1 : 0);
  for (const std::uint32_t number : answer.missing) out.u16(static_cast<std::uint16_t>(number));
  return std::string(as_text(bytes));
}

auto has_closing_record(const RecordId& id) {
  return [id](const FileTransfer& transfer) { return transfer.closing && transfer.closing->id == id; };
}

// A piece that is still in the spool may only be late. Without the file, the source can only cancel it.
bool can_take_over(Spool& spool, FileTransfer transfer) {
  if (!spool.sync_settlements()) return false;  // until then, a delivered piece counts as queued
  if (!forget_optional_pieces(spool, transfer.queued)) return false;
  const auto fates = check_pieces(spool, transfer.queued, 1);
  if (!fates || fates->queued + fates->quarantined > 0) return false;
  if (transfer.is_replaced) return true;
  return transfer.has_file() ? transfer.resent < kMostResentMultiple * transfer.file.count() : fates->is_any_lost;
}

}  // namespace

std::optional<JoinAnswer> decode_join_answer(std::string_view entry) {
  JoinAnswer answer;
  ByteReader in(as_bytes(entry));
  std::ranges::copy(in.raw(answer.closing.bytes.size()), answer.closing.bytes.begin());
  answer.is_joined = in.u8() == 1;
  while (in.remaining() >= sizeof(std::uint16_t)) answer.missing.insert(in.u16());
  return in.done() ? std::optional(answer) : std::nullopt;
}

Result<std::vector<JoinAnswer>> load_join_answers(const SourceStateFile& state,
                                                  const std::vector<FileTransfer>& transfers) {
  const auto entries = join_answers_file(state).load();
  if (!entries && entries.error().kind != ErrorKind::corrupt) return entries.error();
  std::vector<JoinAnswer> answers;
  if (entries) {
    for (const std::string& entry : *entries) {
      if (auto answer = decode_join_answer(entry)) answers.push_back(*std::move(answer));
    }
    if (answers.size() == entries->size()) return answers;
  }
  for (const FileTransfer& transfer : transfers) {
    if (transfer.closing) answers.push_back({transfer.closing->id});
  }
  return answers;
}

std::optional<JoinAnswer> answer_to(const RecordId& closing, const std::vector<JoinAnswer>& answers) {
  std::optional<JoinAnswer> all;
  for (const JoinAnswer& answer : answers) {
    if (answer.closing != closing) continue;
    if (!all) all = answer;
    all->is_joined = all->is_joined && answer.is_joined;
    all->missing.insert(answer.missing.begin(), answer.missing.end());
  }
  return all;
}

bool note_join_answer(const SourceStateFile& state, Spool& spool, const RecordId& closing, const Outcome& outcome) {
  const std::string_view code = outcome.state;
  const bool is_joined = is_accepted(outcome);
  if (!is_joined && code != "pieces_missing" && code != "pieces_damaged") return false;
  static std::mutex mutex;  // each target has its own thread
  const std::scoped_lock lock(mutex);
  const auto transfers = load_file_transfers(state);
  if (!transfers) return false;
  const auto transfer = std::ranges::find_if(*transfers, has_closing_record(closing));
  if (transfer == transfers->end()) return false;
  if (!(is_joined ? transfer->has_file() || transfer->is_away : can_take_over(spool, *transfer))) return false;
  auto answers = load_join_answers(state, *transfers);
  if (!answers) return false;

  JoinAnswer& added = answers->emplace_back(JoinAnswer{closing, is_joined});
  if (!is_joined) added.missing = parse_missing_pieces(outcome.detail, transfer->file.count());
  std::vector<std::string> entries;
  for (const FileTransfer& each : *transfers) {
    if (const auto answer = each.closing ? answer_to(each.closing->id, *answers) : std::nullopt)
      entries.push_back(encode_join_answer(*answer));
  }
  return join_answers_file(state).save(entries).ok() && !is_joined;
}

std::vector<LargeFile> load_large_files(const SourceStateFile& state) {
  const auto transfers = load_file_transfers(state);
  if (transfers && transfers->empty()) return {};
  const auto answers = transfers ? load_join_answers(state, *transfers) : transfers.error();
  if (!answers) return {LargeFile{.unstored_bytes = 1}};  // a file may be unfinished
  std::vector<LargeFile> files = large_files_of(*transfers);
  for (LargeFile& file : files) {
    const auto answer = file.closing ? answer_to(file.closing->id, *answers) : std::nullopt;
    if (answer && !answer->is_joined) file = {file.began, 1, std::nullopt, file.size};
  }
  return files;
}

}  // namespace holdfast
