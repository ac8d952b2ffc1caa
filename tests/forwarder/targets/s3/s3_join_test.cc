// The join of large files in an object store (forwarder/clients/pieces/RULES.md): in real stores, and in a stub that
// fails as Amazon documents it. tests/interop/run.sh supplies MinIO, SeaweedFS and Garage.
#include "forwarder/targets/s3/s3_join.h"

#include <atomic>
#include <cstdlib>

#include "forwarder/certify/certification.h"
#include "forwarder/clients/pieces/missing_pieces.h"
#include "tests/forwarder/clients/pieces/pieced_records.h"
#include "tests/forwarder/targets/dropped_record.h"
#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/object_store.h"

namespace holdfast {
namespace {

using ObjectKeys = std::vector<std::string>;

S3TargetOptions joining_by_path(S3TargetOptions options) {
  options.naming.by_path = options.naming.keeps_both = true;
  return options;
}

std::string marker_key(char id_digit = 'a') {
  return "in/.holdfast-pieces/truck-07/" + std::string(32, id_digit) + ".done";
}

class S3JoinInRealStore : public testing::TestWithParam<std::string> {
 protected:
  static constexpr std::size_t kPart = 5U << 20U;

  void SetUp() override {
    if (GetParam() == "Swift") {
      if (const std::string why = why_no_swift(); !why.empty()) GTEST_SKIP() << why;
      options_ = joining_by_path(swift_.emplace().options());
      login_ = {SwiftWorld::server().access_key(), SwiftWorld::server().secret(), ""};
      return;
    }
    using Kind = ObjectStore::Kind;
    const auto [kind, variable] = GetParam() == "Minio"    ? std::pair(Kind::minio, "HOLDFAST_MINIO")
                                  : GetParam() == "Garage" ? std::pair(Kind::garage, "HOLDFAST_GARAGE")
                                                           : std::pair(Kind::seaweedfs, "HOLDFAST_SEAWEEDFS");
    const char* program = std::getenv(variable);
    if (program == nullptr) GTEST_SKIP() << variable << " is not set";
    const ObjectStore& store = store_.emplace(kind, program);
    options_ = joining_by_path(s3_options(store.url(), store.credentials_file()));
    if (kind == Kind::garage) options_.conditional = S3Conditional::if_supported;
    login_ = store.login();
  }
  HttpResponse ask(const char* method, const std::string& key, std::string_view query = "") const {
    return ask_object_store(options_.place, login_, method, key, query);
  }
  // SeaweedFS lists an empty directory for a while.
  ObjectKeys keys() const {
    ObjectKeys found;
    const std::string listing = ask("GET", "").body;
    for (const PatternMatch& match : all_matches(listing, "<Key>([^<]*[^</])</Key>")) found.push_back(match[1]);
    return found;
  }
  bool has_open_upload() const {
    const HttpResponse uploads = ask("GET", "", "uploads=");
    return uploads.status != 200 || uploads.body.find("<Upload>") != std::string::npos;
  }

  std::optional<SwiftWorld> swift_;
  std::optional<ObjectStore> store_;
  S3TargetOptions options_;
  S3Credentials login_;
};

TEST_P(S3JoinInRealStore, File_IsExact_AndRepeatsLeaveNothing) {
  const std::string key = "in/truck-07/day 1/m\xc3\xbcve+a.mp4";
  const std::string content = varied_content((2 * kPart) + 1000);
  const auto pieces = pieced_records(key.substr(12), content, kPart);
  const auto target = make_s3_target(options_);
  ASSERT_TRUE(accepts_all(*target, {pieces[2], pieces[0]}));
  EXPECT_STREQ(outcome_of_piece(*target, pieces.back()).state, "pieces_missing");
  EXPECT_EQ(ask("HEAD", key).status, 404);
  ASSERT_TRUE(accepts_all(*make_s3_target(options_), {pieces[1], pieces.back()}));
  ASSERT_TRUE(accepts_all(*target, {pieces[2], pieces.back()}));

  const HttpResponse joined = ask("GET", key);
  EXPECT_TRUE(joined.body == content) << joined.status << ", " << joined.body.size();
  EXPECT_EQ(joined.header("x-amz-meta-mtime"), "1000000000.123456789");
  EXPECT_EQ(keys(), (ObjectKeys{marker_key(), key}));
  EXPECT_FALSE(has_open_upload());
}

TEST_P(S3JoinInRealStore, KeepFileNames_JoinsFiles_AndOtherRecordsKeepTheirNames) {
  options_.naming.by_path = false;
  options_.naming.keep_file_names = true;
  const auto target = make_s3_target(options_);
  DueRecord request = made_record(1, "request", "pump.7");
  request.envelope.headers = {{std::string(kPathHeader), "/pump/7"}};
  DueRecord line = dropped_record(2, "log.csv", "line");
  line.envelope.headers.push_back({std::string(kLineHeader), "1"});
  ASSERT_TRUE(accepts_all(*target, pieced_records("day/a.mp4", "film", kPart)));
  ASSERT_TRUE(accepts_all(*target, {request, line, dropped_record(3, "day/b.jpg", "photo")}));
  EXPECT_EQ(ask("GET", "in/truck-07/day/a.mp4").body, "film");
  EXPECT_EQ(ask("GET", "in/truck-07/day/b.jpg").body, "photo");
  for (const DueRecord& other : {request, line}) {
    EXPECT_EQ(ask("GET", s3_object_key("in/", wire_key(other.key), options_.naming.suffix)).body,
              as_text(other.envelope.payload));
  }
}

TEST_P(S3JoinInRealStore, TakenName_IsKept_AndARefillFindsItsFile) {
  const auto target = make_s3_target(options_);
  auto second = pieced_records("a.mp4", "second", kPart, 'b');
  ASSERT_TRUE(accepts_all(*target, pieced_records("a.mp4", "first", kPart)));
  ASSERT_TRUE(accepts_all(*target, second));
  for (DueRecord& piece : second) piece.refill = 7;
  ASSERT_TRUE(accepts_all(*target, {second[0]}));
  EXPECT_EQ(outcome_of_piece(*target, second[1]).kind, OutcomeKind::duplicate);
  const ObjectKeys all = keys();
  ASSERT_EQ(all.size(), 5U);
  EXPECT_EQ(ask("GET", all[3]).body, "first");
  EXPECT_EQ(ask("GET", all[4]).body, "second");
}

TEST_P(S3JoinInRealStore, Certify_TriesAJoin_AndLeavesNothing) {
  CertifiedTarget certified;
  certified.local = certified.stores_by_key = true;
  certified.make = [&](const std::string&) { return make_s3_target(options_); };
  certified.readback = make_s3_readback(options_);
  certified.take_joined_file = std::bind_front(take_joined_object, options_);
  CertificationOptions run;
  run.site = "truck-07";
  run.run = "run-1";
  run.subject = "certify";
  const CertificationReport report = certify(std::move(certified), run);
  const auto join = std::ranges::find(report.properties, "join", &Property::name);
  ASSERT_NE(join, report.properties.end());
  EXPECT_EQ(join->verdict, Proof::passed) << join->reason;
  EXPECT_EQ(keys(), ObjectKeys());
}

INSTANTIATE_TEST_SUITE_P(Stores, S3JoinInRealStore, testing::Values("Swift", "Minio", "SeaweedFs", "Garage"),
                         [](const auto& test) { return test.param; });

class S3Join : public testing::Test {
 protected:
  using Matches = std::function<bool(const StubRequest&)>;

  S3Join() { write_s3_credentials(options_.credentials_file, "AKIDEXAMPLE", "secret"); }

  static bool is_creation(const StubRequest& request) { return request.path.ends_with("?uploads="); }
  static bool is_copy(const StubRequest& request) { return request.path.find("?partNumber=2") != std::string::npos; }
  static bool is_completion(const StubRequest& request) { return request.method == "POST" && !is_creation(request); }
  static bool is_deletion(const StubRequest& request) { return request.method == "DELETE"; }
  static bool is_read(const StubRequest& request) { return request.method == "HEAD" || request.method == "GET"; }

  void respond(const Matches& matches, const StubAnswer& answer) {
    store_.first_ask(
        [=](const StubRequest& request) { return matches(request) ? std::optional(answer) : std::nullopt; });
  }
  ObjectKeys keys() const {
    ObjectKeys found;
    for (const auto& [key, object] : store_.objects()) found.push_back(key);
    return found;
  }
  Outcome outcome_of_file() {
    const auto target = make_s3_target(options_);
    EXPECT_TRUE(accepts_all(*target, data_pieces(pieces_)));
    return outcome_of_piece(*target, pieces_.back());
  }
  // The next attempt needs only the closing piece.
  void expect_recovery() {
    EXPECT_EQ(store_.open_uploads(), 0U);
    store_.first_ask({});
    EXPECT_TRUE(accepts_all(*make_s3_target(options_), {pieces_.back()}));
    ASSERT_EQ(keys(), (ObjectKeys{marker_key(), kKey}));
    EXPECT_EQ(store_.objects().at(kKey).content, "0123456789");
    for (const std::string& key : keys()) store_.erase(key);
  }

  static constexpr const char* kKey = "in/truck-07/a.mp4";
  const TemporaryDirectory directory_;
  S3Stub store_;
  S3TargetOptions options_ = joining_by_path(s3_options(store_.url(), directory_ / "credentials"));
  const std::vector<DueRecord> pieces_ = pieced_records("a.mp4", "0123456789", 4);
};

TEST_F(S3Join, ShortPieceThatTheStoreCannotCopy_IsSentAgain_AndNoOther) {
  constexpr std::size_t kPiece = 5000;
  const std::string content = varied_content((2 * kPiece) + 44);
  const auto pieces = pieced_records("a.mp4", content, kPiece);
  const auto refuse_copy_of = [&](const std::string& number) {
    respond(
        [number](const StubRequest& request) {
          return request.headers.contains("x-amz-copy-source") &&
                 request.path.find("?partNumber=" + number) != std::string::npos;
        },
        S3Stub::refusal(400, "InvalidRequest"));
  };
  ASSERT_TRUE(accepts_all(*make_s3_target(options_), data_pieces(pieces)));
  refuse_copy_of("2");
  EXPECT_STREQ(outcome_of_piece(*make_s3_target(options_), pieces.back()).state, "join_refused");
  refuse_copy_of("3");
  ASSERT_TRUE(accepts_all(*make_s3_target(options_), {pieces.back()}));
  EXPECT_EQ(store_.objects().at(kKey).content, content);
}

TEST_F(S3Join, ShortPieceThatIsReadWrongly_CountsAsMissing) {
  store_.first_ask([](const StubRequest& request) -> std::optional<StubAnswer> {
    if (request.method == "GET") return StubAnswer{200, {}, "4568"};
    return is_copy(request) ? std::optional(S3Stub::refusal(400, "InvalidRequest")) : std::nullopt;
  });
  EXPECT_EQ(parse_missing_pieces(outcome_of_file().detail, 3), PieceNumbers{2});
  expect_recovery();
}

TEST_F(S3Join, ErrorInsideA200_IsAFailure_AndAbortsTheUpload) {
  StubAnswer late_error = S3Stub::refusal(200, "InternalError");
  late_error.body.insert(late_error.body.find('\n'), std::string(5000, ' '));
  for (const Matches step : {is_copy, is_completion}) {
    for (const StubAnswer& answer : {late_error, StubAnswer{200, {}, "   "}}) {
      respond(step, answer);
      EXPECT_EQ(outcome_of_file().kind, OutcomeKind::retry);
      EXPECT_EQ(keys().size(), 3U);
      expect_recovery();
    }
  }
}

TEST_F(S3Join, MissingPermission_KeepsThePieces_AndIsNamed) {
  const std::vector<std::pair<Matches, std::string>> cases{{is_read, "grant s3:GetObject and s3:ListBucket"},
                                                           {is_creation, "grant s3:PutObject"},
                                                           {is_copy, "grant s3:GetObject and s3:PutObject"},
                                                           {is_completion, "grant s3:PutObject"},
                                                           {is_deletion, "grant s3:DeleteObject"}};
  for (const auto& [step, remedy] : cases) {
    respond(step, S3Stub::refusal(403, "AccessDenied"));
    const Outcome outcome = outcome_of_file();
    EXPECT_STREQ(outcome.state, "join_refused");
    EXPECT_NE(outcome.detail.find("truck-07/a.mp4 (HTTP 403 AccessDenied); " + remedy), std::string::npos)
        << outcome.detail;
    EXPECT_GE(keys().size(), 3U);
    expect_recovery();
  }
}

TEST_F(S3Join, StoreWithoutPartCopies_KeepsThePieces) {
  respond(is_copy, S3Stub::refusal(501, "NotImplemented"));
  const Outcome outcome = outcome_of_file();
  EXPECT_STREQ(outcome.state, "join_refused");
  EXPECT_NE(outcome.detail.find("UploadPartCopy"), std::string::npos) << outcome.detail;
  expect_recovery();
}

TEST_F(S3Join, ArchivedPiece_CountsAsMissing) {
  respond(is_copy, S3Stub::refusal(403, "InvalidObjectState"));
  const Outcome outcome = outcome_of_file();
  EXPECT_STREQ(outcome.state, "pieces_missing");
  EXPECT_EQ(parse_missing_pieces(outcome.detail, 3), PieceNumbers{2});
  EXPECT_NE(outcome.detail.find("lifecycle"), std::string::npos) << outcome.detail;
  expect_recovery();
}

TEST_F(S3Join, CancelledFileThatIsContinued_LacksAllItsPieces_AndIsThenJoined) {
  const auto target = make_s3_target(options_);
  ASSERT_TRUE(accepts_all(*target, pieced_records("a.mp4", "0123456789", 4, 'a', PieceKind::cancel)));
  EXPECT_NE(outcome_of_file().detail.find("pieces 1-3 of 3 are missing"), std::string::npos);
  ASSERT_TRUE(accepts_all(*target, data_pieces(pieces_)));
  expect_recovery();
}

TEST_F(S3Join, EachRequestFailsForAWhile_ThenTheFileIsThereOnce) {
  for (int first = 0; !HasFailure(); ++first) {
    SCOPED_TRACE(first);
    ASSERT_TRUE(accepts_all(*make_s3_target(options_), data_pieces(pieces_)));
    std::atomic<int> requests = 0;
    store_.first_ask([&](const StubRequest& request) {
      const bool is_abort = is_deletion(request) && request.path.find('?') != std::string::npos;
      return ++requests > first && !is_abort ? std::optional(S3Stub::refusal(503, "SlowDown")) : std::nullopt;
    });
    const bool has_joined = is_accepted(outcome_of_piece(*make_s3_target(options_), pieces_.back()));
    expect_recovery();
    if (has_joined) break;
  }
}

TEST_F(S3Join, NameTakenDuringTheJoin_IsNotReplaced) {
  for (const int status : {412, 409}) {
    respond(is_completion,
            S3Stub::refusal(status, status == 412 ? "PreconditionFailed" : "ConditionalRequestConflict"));
    EXPECT_STREQ(outcome_of_file().state, "in_progress");
    expect_recovery();
  }
  store_.put(kKey, {"another", {}});
  respond([](const StubRequest& request) { return request.method == "HEAD" && request.path.ends_with(kKey); },
          {404, {}, ""});
  EXPECT_STREQ(outcome_of_file().state, "in_progress");
  EXPECT_EQ(store_.objects().at(kKey).content, "another");
}

TEST_F(S3Join, OnExisting_AppliesAsUsual) {
  store_.put(kKey, {"another", {}});
  options_.naming.keeps_both = false;
  EXPECT_EQ(outcome_of_file().reason, Reason::exists_otherwise);
  EXPECT_EQ(keys().size(), 4U);
  options_.on_existing = OnExisting::replace;
  expect_recovery();
}

TEST_F(S3Join, StoreWithoutTheCondition_JoinsOnlyIfThatIsAccepted) {
  for (const auto condition : {S3Stub::Condition::ignored, S3Stub::Condition::not_implemented}) {
    store_.behave([&](S3Stub::Manners& manners) { manners.condition = condition; });
    options_.conditional = S3Conditional::required;
    EXPECT_STREQ(outcome_of_file().state,
                 condition == S3Stub::Condition::ignored ? "condition_ignored" : "condition_unsupported");
    options_.conditional = S3Conditional::if_supported;
    expect_recovery();
  }
}

TEST_F(S3Join, WrongResult_KeepsThePieces) {
  ASSERT_TRUE(accepts_all(*make_s3_target(options_), data_pieces(pieces_)));
  const auto other = pieced_records("a.mp4", "0123xxxx89", 4);
  EXPECT_STREQ(outcome_of_piece(*make_s3_target(options_), other.back()).state, "pieces_damaged");
  respond(is_completion, {200, {}, "<CompleteMultipartUploadResult/>"});
  EXPECT_STREQ(outcome_of_piece(*make_s3_target(options_), pieces_.back()).state, "join_failed");
  store_.first_ask({});
  store_.behave([](S3Stub::Manners& manners) { manners.keeps_bytes = false; });
  EXPECT_STREQ(outcome_of_piece(*make_s3_target(options_), pieces_.back()).state, "join_failed");
  EXPECT_EQ(keys().size(), 4U);
}

TEST_F(S3Join, StorageClass_IsOnlyForTheFile_AndAWrongClockIsLearned) {
  options_.headers = {{"x-amz-storage-class", "DEEP_ARCHIVE"}, {"x-amz-server-side-encryption", "AES256"}};
  store_.first_ask([](const StubRequest& request) {
    const bool stores =
        is_creation(request) || (request.method == "PUT" && request.path.find('?') == std::string::npos);
    EXPECT_EQ(request.headers.contains("x-amz-storage-class"), is_creation(request)) << request.path;
    EXPECT_EQ(request.headers.contains("x-amz-server-side-encryption"), stores) << request.path;
    return std::optional<StubAnswer>();
  });
  ASSERT_TRUE(accepts_all(*make_s3_target(options_), data_pieces(pieces_)));
  store_.behave([](S3Stub::Manners& manners) { manners.clock_shift = std::chrono::hours(5); });
  EXPECT_TRUE(accepts_all(*make_s3_target(options_), {pieces_.back()}));
}

}  // namespace
}  // namespace holdfast
