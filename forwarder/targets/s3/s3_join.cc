#include "forwarder/targets/s3/s3_join.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/pieces/join.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/targets/s3/s3_error.h"

namespace holdfast {
namespace {

// Amazon allows itself several minutes, and some stores copy the whole file.
constexpr Nanoseconds kCompletionDeadline = std::chrono::minutes(30);
constexpr std::string_view kEmptyMd5 = "1B2M2Y8AsgTpgAmY7PhCfg==";  // a bucket with Object Lock requires a checksum
// Garage refuses to copy an object below 3 KiB into a part. Only such a short piece may cross the link again.
constexpr std::uint64_t kMostResentPieceBytes = 4096;

constexpr std::size_t kCallsAtOnce = 8;
constexpr int kAttemptsOfACall = 3;

HttpClientOptions session_client_options(HttpClientOptions options, Nanoseconds deadline) {
  options.window = std::min(options.window, kCallsAtOnce);
  options.deadline = deadline;
  return options;
}

// A store sends the status of a copy or a completion first, and then spaces until it knows the result.
void reveal_error_in_success(HttpResponse& response) {
  const std::size_t error = response.status == 200 ? response.body.find("<Error") : std::string::npos;
  if (error == std::string::npos) return;
  response.status = 500;
  response.body.erase(0, error);
}

Error error_of_fault(const HttpResponse& response) {
  if (const auto hold = outcome_of_fault(response))
    return coded_error(ErrorKind::unavailable, hold->state, explanation(*hold));
  return coded_error(ErrorKind::unavailable, "no_answer", http_fault_text(response.fault));
}

struct S3Call {
  const char* method = "GET";
  std::string key;
  std::string query{};  // encoded, with its parameters in the order of their names
  std::vector<Header> headers{};
  std::string body{};
};

// Signed requests without a large body, sent a few at a time and waited for: what a join needs.
//
// Threads: one at a time, except for interrupt().
class S3Session {
 public:
  using MakeCall = std::function<S3Call(std::uint32_t index)>;
  using Judge = std::function<Result<void>(std::uint32_t index, const HttpResponse& response)>;

  // `options` outlive it.
  S3Session(const S3TargetOptions& options, Nanoseconds deadline);

  // Sends `count` calls, and starts no more after the first error. A call is repeated a few times if its connection
  // breaks, the store fails or the clock was wrong. `judge` gets an error inside a 200 with the status 500.
  Result<void> send_all(std::uint32_t count, const MakeCall& make, const Judge& judge);
  Result<HttpResponse> send(const S3Call& call);

  void interrupt() { client_.interrupt(); }
  void disconnect() { client_.disconnect(); }

 private:
  S3CredentialsFile credentials_;
  SecretFile proxy_login_;
  S3Bucket bucket_;
  HttpClient client_;
};

S3Session::S3Session(const S3TargetOptions& options, Nanoseconds deadline)
    : credentials_(options.credentials_file, options.profile),
      proxy_login_(options.proxy_login_file, SecretKind::password),
      bucket_(options.place, *options.clock),
      client_(session_client_options(options.client, deadline)) {}

Result<void> S3Session::send_all(std::uint32_t count, const MakeCall& make, const Judge& judge) {
  const auto login = proxy_login_.read_if_named();
  if (!credentials_.refresh().ok() || !login.ok())
    return coded_error(ErrorKind::unavailable, "file_unusable", code_text("file_unusable"));
  struct OpenCall {
    S3Call call;
    int attempts = 0;
    std::uint64_t lessons = 0;
  };
  std::map<std::uint32_t, OpenCall> open;
  std::deque<std::uint32_t> waiting;
  std::uint32_t made = 0;
  Result<void> result;

  const HttpClient::Next next = [&]() -> std::optional<HttpRequest> {
    if (!result.ok() || (waiting.empty() && made == count)) return std::nullopt;
    if (waiting.empty()) {
      open.emplace(made, OpenCall{make(made)});
      waiting.push_back(made++);
    }
    OpenCall& one = open.at(waiting.front());
    ++one.attempts;
    one.lessons = bucket_.lessons();
    const ByteView body = as_bytes(one.call.body);
    HttpRequest request = bucket_.request(one.call.method, one.call.key, credentials_.credentials(), one.call.headers,
                                          body, to_hex(sha256(body)), one.call.query);
    request.tag = waiting.front();
    request.proxy_login = *login;
    waiting.pop_front();
    return request;
  };
  const auto ended = [&](std::size_t tag, HttpResponse response) {
    const auto index = static_cast<std::uint32_t>(tag);
    const OpenCall& one = open.at(index);
    reveal_error_in_success(response);
    const bool had_wrong_clock =
        response.status / 100 == 4 && (one.lessons != bucket_.lessons() || bucket_.learn_time(response));
    const bool may_pass =
        response.fault == HttpFault::cut_off || (response.status / 100 == 5 && response.status != 501);
    if ((had_wrong_clock || may_pass) && one.attempts < kAttemptsOfACall) return waiting.push_back(index);
    open.erase(index);
    if (result.ok()) result = is_conclusive(response) ? judge(index, response) : error_of_fault(response);
  };
  if (!client_.carry(next, ended).ok())
    return coded_error(ErrorKind::unavailable, "no_answer", "the join was interrupted; it starts again by itself");
  return result;
}

Result<HttpResponse> S3Session::send(const S3Call& call) {
  HttpResponse only;
  const auto keep = [&](std::uint32_t /*index*/, const HttpResponse& response) {
    only = response;
    return Result<void>();
  };
  HOLDFAST_TRY(send_all(1, [&](std::uint32_t /*index*/) { return call; }, keep));
  return only;
}

// A step of the join, and the permissions that Amazon S3 requires for it.
struct JoinStep {
  const char* action;
  const char* permissions;
};
constexpr JoinStep kLooking{"check for pieces", "s3:GetObject and s3:ListBucket"};
constexpr JoinStep kMarking{"write a marker", "s3:PutObject"};
constexpr JoinStep kCreating{"start a multipart upload",
                             "s3:PutObject, and with KMS encryption kms:GenerateDataKey and kms:Decrypt"};
constexpr JoinStep kCopying{"copy a piece", "s3:GetObject and s3:PutObject, and with KMS encryption kms:Decrypt"};
constexpr JoinStep kCompleting{"complete a multipart upload", "s3:PutObject, and with KMS encryption kms:Decrypt"};
constexpr JoinStep kRemoving{"delete the pieces", "s3:DeleteObject"};

Error refusal_of(const JoinStep& step, const TargetTransfer& transfer, const HttpResponse& response) {
  const std::string_view error = s3_error_code(response.body);
  const Outcome outcome =
      response.status / 100 == 2 ? hold_target("not_an_object_store") : outcome_of_s3_refusal(response);
  const std::string_view code = outcome.state;
  const bool is_denied = code == "access_denied" || (response.status == 403 && error.empty());
  const bool is_refused = outcome.kind == OutcomeKind::rejected || outcome.kind == OutcomeKind::hold_lane ||
                          (code == "not_an_object_store" && response.status / 100 != 2);
  if (!is_denied && !is_refused) {
    return coded_error(ErrorKind::unavailable, outcome.state,
                       explanation(with_http_status(outcome, response.status, error)));
  }
  const std::string remedy = is_denied ? fmt::format("grant {}", step.permissions) : code_named("join_refused").remedy;
  return coded_error(ErrorKind::invalid, "join_refused",
                     fmt::format("the store refuses to {} for {} (HTTP {}{}{}); {}", step.action, transfer.name,
                                 response.status, error.empty() ? "" : " ", error, remedy));
}

Error target_fault(const char* code) {
  return coded_error(ErrorKind::invalid, code, code_text(code));
}

bool refuses_condition(const HttpResponse& response) {
  return response.status == 501 ||
         (response.status == 400 && s3_refused_feature(response.body) == S3Feature::condition);
}

std::optional<std::uint64_t> size_of_object(const HttpResponse& response) {
  return parse_decimal<std::uint64_t>(response.header("Content-Length").value_or(""));
}

std::string digest_header() {
  return std::string(kS3Metadata) + "digest";
}

class BucketJoin final : public JoinStore {
 public:
  explicit BucketJoin(S3TargetOptions options)
      : options_(std::move(options)),
        session_(options_, options_.client.deadline),
        patient_session_(options_, std::max(options_.client.deadline, kCompletionDeadline)) {}

  Result<bool> has_marker(const TargetTransfer& transfer) override {
    const auto found = head(transfer, key_of(transfer.marker));
    if (!found.ok()) return found.error();
    return found->status == 200 && found->header(digest_header()).has_value();  // a captive portal says 200 too
  }
  Result<void> write_marker(const TargetTransfer& transfer) override {
    const auto response = session_.send(empty_put(key_of(transfer.marker), false));
    if (!response.ok()) return response.error();
    if (response->status != 200 || !response->header("ETag")) return refusal_of(kMarking, transfer, *response);
    return {};
  }
  Result<void> remove_marker(const TargetTransfer& transfer) override {
    return remove(transfer, 1, [&](std::uint32_t /*index*/) { return key_of(transfer.marker); });
  }
  Result<void> remove_pieces(const TargetTransfer& transfer, std::uint32_t first, std::uint32_t last) override {
    if (first == 1) first = 0;  // prove_condition() may have left that one
    return remove(transfer, last - first + 1, [&](std::uint32_t n) { return key_of(transfer.path_of(first + n)); });
  }
  Result<PieceNumbers> find_missing(const TargetTransfer& transfer) override;
  Result<PieceDigest> prepare(const TargetTransfer& transfer) override;
  Result<NameHolds> inspect(const TargetTransfer& transfer, JoinedName name) override;
  Result<void> publish(const TargetTransfer& transfer, JoinedName name, NameHolds found) override;
  void interrupt() override {
    session_.interrupt();
    patient_session_.interrupt();
  }
  void disconnect() override {
    session_.disconnect();
    patient_session_.disconnect();
  }

  Result<std::optional<Bytes>> take(const TargetTransfer& transfer);

 private:
  std::string key_of(const std::string& path) const { return options_.naming.prefix + path; }
  const std::string& key_of(JoinedName name) const {
    return name == JoinedName::first ? object_.key : object_.second_key;
  }
  S3Call empty_put(std::string key, bool is_conditional) const;
  // Its status is 200 or 404.
  Result<HttpResponse> head(const TargetTransfer& transfer, const std::string& key);
  Result<void> remove(const TargetTransfer& transfer, std::uint32_t count,
                      const std::function<std::string(std::uint32_t)>& key);
  Result<void> prove_condition(const TargetTransfer& transfer);
  Result<std::string> copy_pieces(const TargetTransfer& transfer, const std::string& key, const std::string& upload);
  Result<std::string> resend_piece(const TargetTransfer& transfer, std::uint32_t number, S3Call part);
  Result<void> complete(const TargetTransfer& transfer, S3Call call, bool is_conditional);

  const S3TargetOptions options_;
  S3Session session_, patient_session_;
  std::vector<PieceDigest> digests_;  // of the pieces, from find_missing()
  S3Object object_;                   // from prepare(); it has no content
};

S3Call BucketJoin::empty_put(std::string key, bool is_conditional) const {
  S3Call call{"PUT", std::move(key), "", s3_headers_of_piece(options_.headers)};
  call.headers.push_back({"Content-MD5", std::string(kEmptyMd5)});
  call.headers.push_back({"Content-Type", "application/octet-stream"});
  call.headers.push_back({digest_header(), "none"});
  if (is_conditional) call.headers.push_back({"If-None-Match", "*"});
  return call;
}

Result<HttpResponse> BucketJoin::head(const TargetTransfer& transfer, const std::string& key) {
  auto response = session_.send({"HEAD", key});
  if (!response.ok() || response->status == 200 || response->status == 404) return response;
  // Only the response to a GET has a body that names the cause.
  const auto explained = session_.send({"GET", key, "", {{"Range", "bytes=0-0"}}});
  const bool says_more = explained.ok() && explained->status == response->status;
  return refusal_of(kLooking, transfer, says_more ? *explained : *response);
}

Result<void> BucketJoin::remove(const TargetTransfer& transfer, std::uint32_t count,
                                const std::function<std::string(std::uint32_t)>& key) {
  return session_.send_all(
      count, [&](std::uint32_t index) { return S3Call{"DELETE", key(index)}; },
      [&](std::uint32_t /*index*/, const HttpResponse& response) -> Result<void> {
        if (response.status / 100 == 2 || response.status == 404) return {};
        return refusal_of(kRemoving, transfer, response);
      });
}

// The store has checked each piece's SHA-256 during its upload, so the metadata stands for the content.
Result<PieceNumbers> BucketJoin::find_missing(const TargetTransfer& transfer) {
  const PiecedFile& file = transfer.piece.file;
  digests_.assign(file.count(), {});
  PieceNumbers missing;
  const Result<void> asked = session_.send_all(
      file.count(), [&](std::uint32_t index) { return S3Call{"HEAD", key_of(transfer.path_of(index + 1))}; },
      [&](std::uint32_t index, const HttpResponse& response) -> Result<void> {
        if (response.status != 200 && response.status != 404) return refusal_of(kLooking, transfer, response);
        const auto digest = parse_piece_digest(response.header(digest_header()).value_or(""));
        if (response.status == 404 || !digest || size_of_object(response) != file.bytes_of(index + 1)) {
          missing.insert(index + 1);
        } else {
          digests_[index] = *digest;
        }
        return {};
      });
  if (!asked.ok()) return asked.error();
  return missing;
}

Result<PieceDigest> BucketJoin::prepare(const TargetTransfer& transfer) {
  PieceDigest digest{};
  for (const PieceDigest& of_piece : digests_) digest = chain_digest(digest, of_piece);
  object_ = s3_object(transfer.delivery(), options_.naming);
  for (Header& header : object_.metadata) {
    if (header.name == digest_header()) header.value = "pieces:" + to_hex(digest);
  }
  return digest;
}

Result<NameHolds> BucketJoin::inspect(const TargetTransfer& transfer, JoinedName name) {
  if (key_of(name).empty()) return NameHolds::nothing;
  const auto found = head(transfer, key_of(name));
  if (!found.ok()) return found.error();
  if (found->status == 404) return NameHolds::nothing;
  const S3Likeness likeness = s3_likeness(object_, *found);
  const bool is_same = (likeness == S3Likeness::same_try || likeness == S3Likeness::same_content) &&
                       size_of_object(*found) == transfer.piece.file.size;
  return is_same ? NameHolds::same_file : NameHolds::other_file;
}

// A piece is put without the condition, so nothing has shown yet that the store keeps it.
Result<void> BucketJoin::prove_condition(const TargetTransfer& transfer) {
  const std::string key = key_of(transfer.path_of(0));
  auto response = session_.send(empty_put(key, true));
  if (response.ok() && response->status == 200) response = session_.send(empty_put(key, true));
  if (!response.ok()) return response.error();
  (void)session_.send({"DELETE", key});
  if (response->status == 412) return {};
  if (response->status == 200) return target_fault("condition_ignored");
  return refuses_condition(*response) ? target_fault("condition_unsupported")
                                      : refusal_of(kMarking, transfer, *response);
}

// Reads the piece, and uploads it as that part. Returns the part's ETag.
Result<std::string> BucketJoin::resend_piece(const TargetTransfer& transfer, std::uint32_t number, S3Call part) {
  const auto piece = session_.send({"GET", key_of(transfer.path_of(number))});
  if (!piece.ok()) return piece.error();
  if (piece->status != 200) return refusal_of(kCopying, transfer, *piece);
  if (sha256(as_bytes(piece->body)) != digests_[number - 1]) {
    return coded_error(ErrorKind::unavailable, "pieces_missing",
                       missing_pieces_detail(transfer.name, {number}, transfer.piece.file.count()));
  }
  part.headers = {{"Content-Type", "application/octet-stream"}};
  part.body = piece->body;
  const auto stored = session_.send(part);
  if (!stored.ok()) return stored.error();
  const auto tag = stored->header("ETag");
  if (stored->status != 200 || !tag) return refusal_of(kCopying, transfer, *stored);
  return std::string(*tag);
}

// Returns the body of the completion.
Result<std::string> BucketJoin::copy_pieces(const TargetTransfer& transfer, const std::string& key,
                                            const std::string& upload) {
  std::vector<std::string> tags(transfer.piece.file.count());
  const auto make = [&](std::uint32_t index) {
    const std::string source = '/' + options_.place.bucket + '/' + key_of(transfer.path_of(index + 1));
    return S3Call{"PUT",
                  key,
                  fmt::format("partNumber={}&{}", index + 1, upload),
                  {{"x-amz-copy-source", sigv4_encoded_path(source)}}};
  };
  PieceNumbers archived;  // by a lifecycle rule; the same piece replaces such an object
  PieceNumbers too_short;
  const auto judge = [&](std::uint32_t index, const HttpResponse& response) -> Result<void> {
    if (s3_error_code(response.body) == "InvalidObjectState") {
      archived.insert(index + 1);
      return {};
    }
    if (response.status == 400 && transfer.piece.file.bytes_of(index + 1) <= kMostResentPieceBytes) {
      too_short.insert(index + 1);
      return {};
    }
    tags[index] = s3_element_text(response.body, "ETag");  // it stays escaped
    if (response.status != 200 || tags[index].empty()) return refusal_of(kCopying, transfer, response);
    return {};
  };
  HOLDFAST_TRY(session_.send_all(transfer.piece.file.count(), make, judge));
  if (!archived.empty()) {
    return coded_error(ErrorKind::unavailable, "pieces_missing",
                       missing_pieces_detail(transfer.name, archived, transfer.piece.file.count()) +
                           ". The store has archived them, so exclude .holdfast-pieces/ from its lifecycle rules");
  }
  for (const std::uint32_t number : too_short) {
    const auto tag = resend_piece(transfer, number, make(number - 1));
    if (!tag.ok()) return tag.error();
    tags[number - 1] = *tag;
  }
  std::string body = R"(<CompleteMultipartUpload xmlns="http://s3.amazonaws.com/doc/2006-03-01/">)";
  for (std::size_t index = 0; index < tags.size(); ++index)
    body += fmt::format("<Part><ETag>{}</ETag><PartNumber>{}</PartNumber></Part>", tags[index], index + 1);
  return body + "</CompleteMultipartUpload>";
}

Result<void> BucketJoin::complete(const TargetTransfer& transfer, S3Call call, bool is_conditional) {
  if (is_conditional) call.headers.push_back({"If-None-Match", "*"});
  auto response = patient_session_.send(call);
  if (response.ok() && is_conditional && refuses_condition(*response)) {
    if (options_.conditional == S3Conditional::required) return target_fault("condition_unsupported");
    call.headers.pop_back();
    response = patient_session_.send(call);
  }
  if (!response.ok()) return response.error();
  // Another writer came first, or a repeat follows a lost response. The next attempt finds out what has the name.
  const std::string_view error = s3_error_code(response->body);
  if (response->status == 412 || error == "PreconditionFailed" || error == "NoSuchUpload")
    return coded_error(ErrorKind::unavailable, "in_progress", code_text("in_progress"));
  if (response->status != 200 || response->body.find("<CompleteMultipartUploadResult") == std::string::npos)
    return refusal_of(kCompleting, transfer, *response);
  return {};
}

Result<void> BucketJoin::publish(const TargetTransfer& transfer, JoinedName name, NameHolds found) {
  if (found == NameHolds::same_file) return {};
  const bool is_conditional = options_.on_existing != OnExisting::replace;
  if (is_conditional && options_.conditional == S3Conditional::required) HOLDFAST_TRY(prove_condition(transfer));

  const std::string& key = key_of(name);
  S3Call create{"POST", key, "uploads=", object_.metadata};
  create.headers.push_back({"Content-Type", "application/octet-stream"});
  create.headers.insert(create.headers.end(), options_.headers.begin(), options_.headers.end());
  const auto created = session_.send(create);
  if (!created.ok()) return created.error();
  const std::string_view id = s3_element_text(created->body, "UploadId");
  if (created->status != 200 || id.empty()) return refusal_of(kCreating, transfer, *created);
  const auto is_unreserved = [](char c, std::size_t) { return is_alphanumeric_or(c, "-._~"); };
  const std::string upload = "uploadId=" + hex_escaped(id, '%', is_unreserved);

  const auto parts = copy_pieces(transfer, key, upload);
  Result<void> completed =
      parts.ok()
          ? complete(transfer, {"POST", key, upload, {{"Content-Type", "application/xml"}}, *parts}, is_conditional)
          : parts.error();
  if (!completed.ok()) {
    (void)session_.send({"DELETE", key, upload});  // if this fails too, only a lifecycle rule removes the parts
    return completed;
  }
  // The pieces are deleted only on proof. Amazon may confirm a completion that a concurrent deletion has voided.
  const auto stored = inspect(transfer, name);
  if (!stored.ok()) return stored.error();
  if (*stored == NameHolds::same_file) return {};
  return coded_error(ErrorKind::unavailable, "join_failed",
                     "the store has completed " + transfer.name + ", but does not have it as it was sent; see its log");
}

Result<std::optional<Bytes>> BucketJoin::take(const TargetTransfer& transfer) {
  const std::string key = s3_object(transfer.delivery(), options_.naming).key;
  const auto found = session_.send({"GET", key});
  if (!found.ok()) return found.error();
  HOLDFAST_TRY(remove_pieces(transfer, 1, transfer.piece.file.count()));
  HOLDFAST_TRY(remove(transfer, 2, [&](std::uint32_t index) { return index == 0 ? key : key_of(transfer.marker); }));
  if (found->status == 404) return std::optional<Bytes>();
  if (found->status != 200) return refusal_of(kLooking, transfer, *found);
  return std::optional(Bytes(found->body.begin(), found->body.end()));
}

}  // namespace

std::unique_ptr<Target> make_s3_target(const S3TargetOptions& options) {
  auto target = std::make_unique<S3Target>(options);
  if (!options.naming.joins_pieces()) return target;
  // With this layout, `skip` compares, and so rejects other content as `fail` does.
  const OnExisting on_existing = options.on_existing == OnExisting::replace ? OnExisting::replace : OnExisting::fail;
  return with_joins(std::move(target), [options] { return std::make_unique<BucketJoin>(options); },
                    {options.naming.site, on_existing, options.naming.keeps_both});
}

Result<std::optional<Bytes>> take_joined_object(S3TargetOptions options, const Delivery& end) {
  const auto transfer = transfer_of(end, options.naming.site);
  if (!transfer) return std::optional<Bytes>();
  options.client.response_bytes += static_cast<std::size_t>(transfer->piece.file.size);
  return BucketJoin(std::move(options)).take(*transfer);
}

}  // namespace holdfast
