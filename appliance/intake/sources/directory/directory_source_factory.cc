// The configuration of `type = "directory"` sources. appliance/service/config/drop_rules.h keeps other files out of the
// directory.
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "appliance/base/locked_file.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/listener/listener_config.h"
#include "appliance/intake/present_files.h"
#include "appliance/intake/rows/undecoded_row.h"
#include "appliance/intake/sender.h"
#include "appliance/intake/source_type.h"
#include "appliance/intake/source_with_files.h"
#include "appliance/intake/sources/directory/directory_sender.h"
#include "appliance/intake/sources/directory/drop/directory_source.h"
#include "appliance/intake/sources/directory/drop/join_answers.h"
#include "appliance/intake/sources/directory/drop/stored_claims.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "appliance/intake/sources/directory/follow/follow_source.h"
#include "appliance/intake/sources/directory/follow/upgrade_check.h"
#include "appliance/intake/sources/directory/sample/time_search.h"
#include "appliance/intake/state/source_state.h"
#include "forwarder/reading/source_time.h"
#include "forwarder/reading/stored_text.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"
#include "spool/record/identity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kMostKeepFree = kGiB << 20U;

Json csv_settings_json(const CsvSplitter& csv) {
  const CsvLayout& layout = csv.layout();
  std::uint64_t data_line = layout.data_line;
  for (const CsvOtherLine& other : csv.other_lines()) {
    if (other.line == data_line && other.type == CsvLineType::units) ++data_line;
  }
  return Json::Fields{{"delimiter", std::string(1, layout.delimiter)},
                      {"decimal", csv.state().has_decimal_comma && !csv.state().has_decimal_point ? "," : "."},
                      {"header_line", layout.header_line},
                      {"data_line", data_line},
                      {"names", json_list(layout.names)}};
}

Json csv_lines_json(const CsvSplitter& csv) {
  const auto fields = [](const CsvOtherLine& other) -> Json {
    const char* type = other.type == CsvLineType::units ? "units" : "remark";
    return Json::Fields{
        {"line", other.line}, {"type", other.type == CsvLineType::header ? "header" : type}, {"text", other.text}};
  };
  return Json::Fields{{"skipped", csv.state().skipped}, {"first", json_list(csv.other_lines(), fields)}};
}

// The messages that a directory source would make of a complete file, for `holdfast preview`.
// The messages have the source's subject. The header Holdfast-Path names the file, as it does for `holdfast send`.
Result<void> preview_file(const DirectoryOptions& options, OutgoingMessage file, SourcePreview& preview) {
  const bool is_named = file.headers.size() == 1 && equal_ignoring_case(file.headers.front().name, kPathHeader);
  if (!file.id.empty() || (!file.headers.empty() && !is_named))
    return Error{ErrorKind::invalid, "a file has no id or headers; only --header 'Holdfast-Path: NAME' can be used"};
  std::string name = is_named ? file.headers.front().value : preview.file_name;
  if (name.empty()) {
    name = "input";
  } else if (preview.inputs++ == 0 && !takes_file(options, name)) {
    preview.warn("the source would skip a file of this name; see its `include` and `exclude`");
  }
  if (travels_in_pieces(options, name, file.payload.size()))
    return Error{ErrorKind::invalid, "the file would travel in pieces, which the target joins; preview a smaller one"};
  if (!options.follows && !fits_in_record(options, name, file.payload.size()))
    return Error{ErrorKind::invalid, "the file exceeds spool.max_record_bytes; raise that, or make smaller files"};
  const std::int64_t now = system_clock().wall().since_1970.count();
  auto messages = FileMessages::of(options, {name, now, "preview"}, std::move(file.payload));
  if (!messages) return messages.error();
  const std::optional<CsvSplitter>& csv = messages->csv();
  while (messages->left() > 0) {
    Incoming message = messages->next();
    preview.take(std::move(message), messages->problem() == nullptr ? "" : messages->problem());
  }
  // Only now, because the rows decide the decimal mark.
  if (csv) {
    preview.csv = csv_settings_json(*csv);
    if (options.csv && options.csv->time.syntax.zone)
      preview.csv.set("time_zone", options.csv->time.syntax.zone->name());
    preview.csv_lines = csv_lines_json(*csv);
  }
  return {};
}

// For `image prepare`: deletes the claims that are proven to be stored, and leaves the list of kept files where a clone
// looks for it.
Result<void> prepare_directory_for_image(const DirectoryOptions& options) {
  if (const std::vector<ClaimedFile> stored = find_stored_claims(options); !stored.empty()) {
    auto fs = open_posix_file_system(options.directory);
    const Result<void> removed = fs ? ClaimStore::remove_all(*std::move(fs), stored) : fs.error();
    if (!removed) return within(options.directory, removed.error());
  }
  // An image has no list of ids, so a clone's source has its name as its id.
  if (options.id == options.name) return {};
  const auto state = open_state_directory(options.state_dir);
  if (!state) return state.error();
  HOLDFAST_TRY(
      unless_missing((*state)->rename(kept_list_name(options.id), kept_list_name(options.name), Rename::replace)));
  return (*state)->sync_directory("");
}

class DirectorySourceFactory final : public SourceFactory, public SourceWithFiles, public StoredText {
 public:
  DirectorySourceFactory(ConfigTable& in, SourceConfig& source) {
    options_.name = source.name;
    in.required_text("directory", options_.directory, path_rule);
    while (options_.directory.size() > 1 && options_.directory.ends_with('/')) options_.directory.pop_back();
    options_.subject = kDefaultSubjectPrefix + source.name;
    options_.has_default_subject = !in.has("subject");
    if (!in.text("subject", options_.subject, subject_rule) && !source.name.empty() && !valid_subject(options_.subject))
      in.complain("subject", "is missing, and the source's name does not make a valid one; set it", "name");
    in.texts("include", options_.include, include_rule,
             "is empty; list a pattern, or remove the key to take every file");
    in.texts("exclude", options_.exclude, exclude_rule, nullptr);
    for (std::string& pattern : options_.exclude) {
      if (pattern.ends_with('/')) pattern.pop_back();
    }
    bool enters_subdirectories = true;
    in.flag("subdirectories", enters_subdirectories);
    if (!enters_subdirectories) options_.exclude.emplace_back(kEverySubdirectory);
    in.choice<Ready>("ready", options_.ready,
                     {{"quiet", Ready::quiet}, {"renamed", Ready::renamed}, {"marker", Ready::marker}});
    in.duration("quiet", options_.quiet, std::chrono::milliseconds(100), std::chrono::days(7));
    read_split(in);
    in.flag("keep_files", options_.keeps_files);
    if (options_.keeps_files && options_.follows)
      in.complain("keep_files", "cannot be used with `follow`, which keeps its files anyway; remove one of the keys");
    read_pieces_above(in);
    read_keep_free(in);
    if (!options_.follows) writers_ = WriterWatch::of(options_.directory);
    if (options_.csv && !options_.csv->time.columns.empty())
      source.time = SourceTime::of_columns(options_.csv->time.columns, options_.csv->time.syntax);
    if (options_.csv && in.has("time"))
      in.complain("time", R"(cannot be used with split = "csv"; name the columns like csv = { time = "Date" })");
    options_.has_time_key = in.has("time");
    states_loggers_ = in.has("loggers");
    source.names_files = options_.loggers != Loggers::one;
    in.choice<OwnTimeKey>("own_time", options_.own_time,
                          {{"unchecked", OwnTimeKey::unchecked}, {"ignored", OwnTimeKey::ignored}});
    if (source.time != nullptr || in.has("time")) options_.own_time = OwnTimeKey::unset;
    if (valid_subject(options_.subject)) source.subjects = {options_.subject};
    if (!options_.directory.empty())
      source.origin = DropDirectory{options_.directory, options_.exclude, only_reads(), named_files()};
    source.sends_pieces = sends_pieces();
    source.encoding = options_.encoding;
    source.files = this;
    source.stored_text = this;
  }

  void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                std::span<const SourceConfig> /*earlier*/, Findings& findings) const override {
    refuse_stream_sequence("directory", source, identities, findings);
    if (source.on_duplicate == OnDuplicate::quarantine)
      findings.error(
          source.lines, "on_duplicate",
          "cannot be \"quarantine\": a restart reads files again, and would quarantine them; remove the key");
    if (ignores_pieces_above_ && options_.split_lines && !options_.follows)
      findings.warning(source.lines, "pieces_above",
                       "has no effect with split = \"lines\", where a file must fit spool.max_record_bytes; remove it");
    if (sends_pieces()) validate_pieces(source, identities, findings);
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    const std::string& directory = options_.directory;
    if (struct stat facts{}; ::lstat(directory.c_str(), &facts) == 0 && !S_ISDIR(facts.st_mode))
      return findings.error(lines, "directory",
                            directory + (S_ISLNK(facts.st_mode) ? " is a symbolic link; name the directory itself"
                                                                : " is not a directory; choose another path"));
    // Only warnings: its disk may be mounted later, and the service may run as another user.
    if (!check_file(directory, "directory", lines, findings)) return;
    if (const auto why = why_files_cannot_be_taken(directory, options_.exclude, only_reads()))
      findings.warning(lines, "directory", "this user " + *why);
    if (options_.follows) check_former_positions(options(), states_loggers_, lines, findings);
  }

  Result<std::optional<Bytes>> decode(ByteView payload) const override {
    return options_.csv ? decode_stored_row(*options_.csv, payload) : decode_stored_line(options_.encoding, payload);
  }

  PresentFiles present_files() const override {
    PresentFiles files = find_present_files(options_.name, options_.directory, options_.exclude,
                                            [this](const std::string& path) { return takes_file(options_, path); });
    files.format = options_.format();
    files.own_time = options_.own_time;
    return files;
  }
  std::optional<UnreadTime> unread_time() const override {
    return options_.own_time == OwnTimeKey::ignored ? std::nullopt : find_unread_time(present_files());
  }
  TimeTrial try_times(const SourceTime& time) const override {
    const PresentFiles files = present_files();
    return options_.csv ? try_row_times(files, *options_.csv) : try_message_times(files, time, options_.split_lines);
  }

  std::unique_ptr<Source> create(const SourceConfig& /*source*/, SpoolGate& gate) const override {
    if (options_.follows) return std::make_unique<FollowSource>(options());
    return std::make_unique<DirectorySource>(options(), gate, writers_);
  }

  Result<SourceBacklog> count_waiting(const std::string& /*site*/, const std::stop_token& stop) const override {
    const DirectoryOptions complete = options();
    if (complete.follows) return count_unread_lines(complete, stop);
    const auto kept = KeptFiles::open(complete, {complete.state_dir, complete.id}, system_clock());
    DropScanner scanner(complete, system_clock(), kept.get());
    const auto files = open_posix_file_system(complete.directory);
    const Result<void> scanned = files ? scanner.scan(**files) : files.error();
    if (!scanned) return Error{scanned.error().kind, printable_path(scanned.error().text)};
    // Without the source's state, nothing says which claims are stored.
    const bool has_state = ::access((complete.state_dir + '/' + source_state_name(complete.id)).c_str(), F_OK) == 0;
    const auto has_claims = ClaimStore::has_claims(**files);
    const bool knows_claims = has_state || (has_claims.ok() && !*has_claims);
    if (scanner.is_scanning() || scanner.blocked_directories().size() > 0 || !knows_claims)
      return SourceBacklog{.noun = "file"};
    const UntrackedNames& untracked = scanner.untracked();
    const std::uint64_t claimed = std::max<std::uint64_t>(UnstoredClaims(complete.state_dir, complete.id).size(),
                                                          complete.keeps_files ? 0 : count_changed_claims(**files));
    const std::uint64_t found =
        scanner.tracked() - std::min<std::uint64_t>(scanner.tracked(), kept ? kept_files_in_spool(**files, *kept) : 0);
    return SourceBacklog{found + untracked.beyond_limit + untracked.without_marker + claimed,
                         kept != nullptr && found > 0, "file"};
  }

  std::vector<LargeFile> large_files() const override {
    return sends_pieces() ? load_large_files(transfers_file()) : std::vector<LargeFile>();
  }
  std::vector<ReleasedFile> released_files() const override {
    std::vector<ReleasedFile> files;
    const auto transfers = load_file_transfers(transfers_file());
    if (!transfers) return files;
    for (const FileTransfer& one : *transfers) {
      if (!one.closing || one.has_file()) continue;
      files.push_back({one.file.path, one.file.count(), {}, one.closing->id});
      for (const QueuedPiece& piece : one.queued) files.back().pieces.push_back(piece.record);
    }
    return files;
  }
  bool takes_over_join(Spool& spool, const RecordId& closing, const Outcome& answer) const override {
    return sends_pieces() && note_join_answer(transfers_file(), spool, closing, answer);
  }

  SourceInput input() const override { return {kUnstoredClaimsKind, options_.directory}; }
  std::optional<SourceInput> saved_input(const std::string& id) const override {
    // A wrong match changes no key that was used, because a source without this file has never claimed a file.
    if (!SourceStateFile(context().state_dir, id, kUnstoredClaimsKind).load().ok()) return std::nullopt;
    return SourceInput{kUnstoredClaimsKind};
  }
  Dependencies dependencies(const std::string& site) const override {
    const SourceContext& with = context();
    std::string settings =
        fmt::format("{} {} {}", site, with.max_record_bytes, options_.follows ? with.ledger_window.count() : 0);
    if (sends_pieces())
      settings += fmt::format(" {} {} {}", with.spool_max_bytes, with.spool_max_records, with.spool_evicts);
    return {settings};
  }
  Result<std::string> discover_subject() const override { return options_.subject; }
  Result<void> preview(OutgoingMessage&& message, SourcePreview& into) const override {
    return preview_file(options(), std::move(message), into);
  }
  Result<std::unique_ptr<Sender>> create_sender() const override {
    if (!only_reads()) return make_directory_sender(options());
    if (options_.keeps_files)
      return Error{ErrorKind::invalid, "a source with `keep_files` only reads its directory; copy the file there"};
    return Error{ErrorKind::invalid,
                 "a source with `follow` only reads its directory; append the line to a file there"};
  }
  std::string address() const override { return options_.directory; }

  std::vector<std::string> stored_files() const override {
    std::vector<std::string> paths;
    for (const ClaimedFile& file : find_stored_claims(options()))
      paths.push_back(options_.directory + '/' + printable_path(file.location()));
    return paths;
  }
  Result<void> prepare_for_image() const override { return prepare_directory_for_image(options()); }

 private:
  bool sends_pieces() const { return options_.pieces_above > 0; }

  SourceStateFile transfers_file() const {
    return {context().state_dir, context().id + kFileTransfersSuffix, kFileTransfersKind};
  }
  // The scanner finds a large file until its join is confirmed.
  std::uint64_t kept_files_in_spool(FileSystem& fs, KeptFiles& kept) const {
    const auto transfers = load_file_transfers(transfers_file());
    if (!transfers) return 0;
    return static_cast<std::uint64_t>(std::ranges::count_if(*transfers, [&](const FileTransfer& one) {
      if (one.phase != TransferPhase::ended || one.location != one.file.path) return false;
      const auto stamp = times_of(fs).stamp(one.location);
      return stamp.ok() && stamp->size == one.file.size && stamp->modified_ns == one.file.modified_ns &&
             !kept.has_version(fs, one.location, *stamp, /*reads_head=*/false);
    }));
  }
  bool only_reads() const { return options_.follows || options_.keeps_files; }

  std::vector<std::string> named_files() const {
    const auto is_open = [](const std::string& pattern) { return pattern.find_first_of("*[") != std::string::npos; };
    if (!options_.follows || std::ranges::any_of(options_.include, is_open)) return {};
    return options_.include;
  }

  void read_split(ConfigTable& in) {
    enum class Split : std::uint8_t { none, lines, csv } split = Split::none;
    in.choice<Split>("split", split, {{"none", Split::none}, {"lines", Split::lines}, {"csv", Split::csv}});
    options_.split_lines = split == Split::lines;
    CsvOptions csv = read_csv_options(in, split == Split::csv);
    options_.encoding = split == Split::csv ? csv.encoding : read_encoding_key(in, options_.split_lines);
    in.flag("needs_line_ending", options_.needs_line_ending);
    if (in.has("needs_line_ending") && split == Split::none)
      in.complain("needs_line_ending", "needs `split`, because whole files have no rows; remove the key");
    csv.needs_line_ending = options_.needs_line_ending;
    if (split == Split::csv) options_.csv = std::move(csv);
    in.flag("follow", options_.follows);
    if (in.has("rows_are_unique")) in.flag("rows_are_unique", options_.rows_are_unique.emplace());
    if (options_.rows_are_unique.has_value() && !options_.splits())
      in.complain("rows_are_unique", "needs `split`, because whole files have no rows; remove the key");
    in.choice<Loggers>("loggers", options_.loggers, {{"one", Loggers::one}, {"several", Loggers::several}});
    if (!options_.follows) return;
    if (!options_.splits()) in.complain("follow", R"(needs split = "lines" or split = "csv"; add one of them)");
    if (in.has("ready"))
      in.complain("ready", "cannot be used with `follow`, which reads each line once it is complete; remove the key");
  }

  void read_pieces_above(ConfigTable& in) {
    if (equal_ignoring_case(in.written("pieces_above"), "never")) return;
    in.bytes("pieces_above", options_.pieces_above, kPieceBytes, kPieceBytes * kMaxPieces);
    if (!sends_pieces() || (!options_.splits() && !options_.follows)) return;
    // `init` writes the key, and the owner may add `split` later.
    ignores_pieces_above_ = true;
    options_.pieces_above = 0;
  }

  void read_keep_free(ConfigTable& in) {
    if (!in.has("keep_free")) return;
    if (equal_ignoring_case(in.written("keep_free"), "all"))
      return in.complain("keep_free",
                         R"(cannot be "all", which would delete a file before its join; set a size like "1GiB")");
    in.bytes("keep_free", options_.keep_free.emplace(0), 0, kMostKeepFree);
    if (only_reads())
      in.complain("keep_free", "cannot be used with `keep_files` or `follow`, which delete no file; remove the key");
  }

  void validate_pieces(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                       Findings& findings) const {
    // A piece has the file's path once more.
    if (context().max_record_bytes < kPieceBytes + (2 * kMostFileOverhead))
      findings.error(source.lines, "pieces_above",
                     fmt::format("needs records of {} plus headers; raise spool.max_record_bytes to at least 9MiB",
                                 bytes_text(kPieceBytes)));
    for (const AppliedIdentity& identity : identities) {
      if (identity.rule.strategy == Strategy::request || identity.rule.strategy == Strategy::stream_sequence) continue;
      findings.error(identity.lines, "identity",
                     fmt::format("must be \"request\" for source \"{}\", which has pieces_above and gives each piece "
                                 "its own key; remove one of the keys",
                                 source.name));
    }
  }

  DirectoryOptions options() const {
    DirectoryOptions options = options_;
    options.id = context().id;
    options.site = context().site;
    options.state_dir = context().state_dir;
    options.max_record_bytes = context().max_record_bytes;
    options.ledger_window = context().ledger_window;
    options.spool_max_bytes = context().spool_max_bytes;
    options.spool_max_records = context().spool_max_records;
    options.spool_evicts = context().spool_evicts;
    return options;
  }

  DirectoryOptions options_;
  std::shared_ptr<WriterWatch> writers_;  // held here, because a reload ends a source before it creates the next
  bool ignores_pieces_above_ = false, states_loggers_ = false;
};

std::unique_ptr<SourceFactory> parse_directory_source(ConfigTable& in, SourceConfig& source) {
  return std::make_unique<DirectorySourceFactory>(in, source);
}

void report_stored_file_losses(const std::string& state_dir, const std::string& id, SourceStatus& status) {
  report_lost_files(LossNotice(state_dir, id), status);
  report_replaced_files(LossNotice(state_dir, replaced_files_notice(id)), status);
}

}  // namespace

SourceType directory_source_type() {
  return {"directory", parse_directory_source, IdentityRule{Strategy::request}, nullptr, report_stored_file_losses};
}

}  // namespace holdfast
