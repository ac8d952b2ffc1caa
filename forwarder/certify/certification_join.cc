#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "crypto/digest.h"
#include "forwarder/certify/certification_checks.h"
#include "forwarder/encoding/file_piece.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kTestPieceBytes = 5U << 20U;  // the least that S3 joins
constexpr std::uint64_t kTestFileBytes = kTestPieceBytes + 1000;
constexpr auto kPauseBeforeRepeat = std::chrono::milliseconds(250);

TrialRecord record_of_piece(const DueRecord& model, const Piece& piece, ByteView payload) {
  auto record = std::make_shared<DueRecord>(model);
  record->key += fmt::format(":{}", piece.number);
  for (Header& header : piece_headers(piece)) record->envelope.headers.push_back(std::move(header));
  record->envelope.payload.assign(payload.begin(), payload.end());
  record->bytes = payload.size();
  return record;
}

// The data pieces, then the closing one.
TrialBatch pieces_of_test_file(Trial& trial, ByteView content) {
  const TrialRecord model = trial.make_record("join");
  Piece piece;
  piece.file = {.id = to_hex(sha256(as_bytes(model->key))).substr(0, kFileIdDigits),
                .path = "holdfast-certify-" + trial.options().run,
                .size = content.size(),
                .piece_bytes = kTestPieceBytes};
  TrialBatch records;
  PieceDigest digest{};
  for (piece.number = 1; piece.number <= piece.file.count(); ++piece.number) {
    const ByteView payload = content.subspan(static_cast<std::size_t>(piece.file.offset_of(piece.number)),
                                             static_cast<std::size_t>(piece.file.bytes_of(piece.number)));
    digest = chain_digest(digest, sha256(payload));
    records.push_back(record_of_piece(*model, piece, payload));
  }
  records.push_back(record_of_piece(*model, {piece.file, PieceKind::end, 0, digest}, {}));
  return records;
}

// Not through the trial, which would later look for each confirmed record. Nothing if the record was accepted.
std::optional<Judgement> send_piece(const Trial& trial, const std::shared_ptr<Target>& target,
                                    const TrialRecord& piece) {
  const Moment deadline = trial.give_up({piece});
  for (;; trial.pause(kPauseBeforeRepeat)) {
    const Attempt attempt = Delivering(target, {piece}).finish(deadline, trial.options().stop);
    if (attempt.accepted(0)) return std::nullopt;
    if (trial.over()) return judge_out_of_time();
    if (!attempt.returned) return judge_late();
    const Outcome outcome = attempt.outcomes[0].value_or(retry("unreachable"));
    if (outcome.kind == OutcomeKind::rejected) return Judgement{Proof::conditional, "a piece was rejected"};
    if (!is_outage(outcome.state))
      return Judgement{Proof::conditional, "a large file would stay queued: " + std::string(explanation(outcome))};
    if (std::chrono::steady_clock::now() >= deadline) return judge_late();
  }
}

}  // namespace

Judgement check_join(Trial& trial) {
  if (!trial.sees()) return {Proof::not_applicable, "not tested, because the test file could not be removed"};
  Bytes content(kTestFileBytes);
  for (std::size_t at = 0; at < content.size(); ++at) content[at] = static_cast<std::uint8_t>(at % 251);
  const TrialBatch pieces = pieces_of_test_file(trial, content);
  const auto target = trial.make_target();
  std::optional<Judgement> failure;
  for (const TrialRecord& piece : pieces) {
    if (!failure) failure = send_piece(trial, target, piece);
  }
  const auto joined = trial.about().take_joined_file({pieces.back().get(), wire_key(pieces.back()->key)});
  if (failure) return *failure;
  if (!joined.ok()) return {Proof::conditional, "the test file may remain: " + joined.error().text};
  if (!*joined) return {Proof::failed, "a join was confirmed, but its file is missing"};
  if (**joined != content) return {Proof::failed, "the joined file differs from its pieces"};
  return {Proof::passed, "a file of two pieces was joined exactly"};
}

}  // namespace holdfast
