#include "forwarder/targets/s3/s3_factory.h"

#include <algorithm>

#include "forwarder/clients/batches/batch_certification.h"
#include "forwarder/clients/batches/batch_target.h"
#include "forwarder/clients/http/http_config.h"
#include "forwarder/clients/path_layout_rules.h"
#include "forwarder/clients/replacement_rules.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/suggest.h"
#include "forwarder/targets/s3/s3_conditions.h"
#include "forwarder/targets/s3/s3_join.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"access_denied", "access denied",
     "check the account, the bucket policy and s3:PutObject, and with KMS encryption kms:GenerateDataKey"},
    {"already_expired", "a lifecycle rule deletes new objects at once", "change the rule", CodeKind::unfit},
    {"clock_skew", "the local clock differs from the store's", "if this persists, correct the clock"},
    {"condition_ignored", "the store ignores conditional writes", "conditional = \"if_supported\" accepts the risk",
     CodeKind::unfit},
    {"condition_unsupported", "the store lacks conditional writes", "conditional = \"if_supported\" accepts the risk",
     CodeKind::unfit},
    {"join_refused", "the store refuses to join the pieces of a large file",
     "check that it supports multipart uploads and UploadPartCopy"},
    {"no_bucket", "bucket not found", "create the bucket or correct its name"},
    {"not_an_object_store", "the response is not from an S3 store", "correct endpoint, or check for a captive portal"},
    {"read_refused", "permission to check for an existing object denied",
     "grant s3:GetObject and s3:ListBucket, and with KMS encryption kms:Decrypt"},
    {"setting_refused", "the store refuses a setting", "check storage_class, encryption and kms_key"},
    {"store_full", "the store is full or over quota", "free some space or raise the quota"},
    {"token_expired", "the session token has expired", "renew the token in credentials_file"},
    {"upload_damaged", "the upload was corrupted in transit", "check the network and any proxy"},
    {"wrong_region", "the bucket is in another region", "correct region and endpoint"},
};

constexpr std::size_t kMostPrefix = 256;  // with a name of 200 and a suffix, far below the 1024 of S3
constexpr std::size_t kMostSuffix = 32;
constexpr std::size_t kMostWord = 64;

const char* endpoint_rule(std::string_view value) {
  if (const char* fault = http_url_rule(value)) return fault;
  return parse_s3_endpoint(value) ? nullptr : "must be like \"https://host\", without a path; set bucket separately";
}

const char* bucket_name_rule(std::string_view value) {
  return is_s3_bucket_name(value) ? nullptr : "must be 3 to 63 lower-case letters, digits, '-' and '.'";
}

const char* word_rule(std::string_view value) {
  return !value.empty() && value.size() <= kMostWord && is_alphanumeric_or(value, "-_")
             ? nullptr
             : "must be 1 to 64 letters, digits, '-' and '_'";
}

// What no URL, proxy or server can understand in two ways: no empty segment, none that is "." or "..".
const char* prefix_rule(std::string_view value) {
  const std::string framed = "/" + std::string(value) + "x";
  const bool right = value.size() <= kMostPrefix && is_alphanumeric_or(value, "-._~=/") &&
                     framed.find("//") == std::string::npos && framed.find("/./") == std::string::npos &&
                     framed.find("/../") == std::string::npos;
  return right ? nullptr : "must be like \"telemetry/site=truck-07/\": at most 256 letters, digits and -._~=/, no '//'";
}

const char* suffix_rule(std::string_view value) {
  return value.size() <= kMostSuffix && is_alphanumeric_or(value, "-._~")
             ? nullptr
             : "must be like \".bin\": at most 32 letters, digits and -._~";
}

const char* profile_rule(std::string_view value) {
  const bool right = is_printable_word(value, kMostWord, "[]");
  return right ? nullptr : "must be the name of a profile of the credentials file, like \"default\"";
}

const char* kms_key_rule(std::string_view value) {
  return !value.empty() && value.size() <= 2048 && http_header_fits({"Name", std::string(value)})
             ? nullptr
             : "must be the id or ARN of a key";
}

void read_naming(ConfigTable& in, S3Naming& naming) {
  in.text("prefix", naming.prefix, prefix_rule);
  std::optional<FileFormat> format = naming.format;
  in.choice<std::optional<FileFormat>>(
      "format", format, {{"raw", FileFormat::raw}, {"json", FileFormat::json}, {"batches", std::nullopt}});
  naming.format = format.value_or(FileFormat::json);
  naming.in_batches = !format;
  in.choice<Compression>("compression", naming.compression,
                         {{"none", Compression::none}, {"gzip", Compression::gzip}, {"zstd", Compression::zstd}});
  naming.suffix = std::string(file_suffix(naming.format)) + compression_suffix(naming.compression);
  in.text("suffix", naming.suffix, suffix_rule);
  in.choice<bool>("layout", naming.by_path, {{"flat", false}, {"path", true}});
  in.flag("keep_file_names", naming.keep_file_names);
  if (naming.keep_file_names && naming.format != FileFormat::raw)
    in.complain("keep_file_names", "requires format = \"raw\"", "format");
}

void read_keeping(ConfigTable& in, std::vector<Header>& headers) {
  std::string storage_class, encryption, kms_key;
  in.text("storage_class", storage_class, word_rule);
  // Other stores have classes of their own, which are sent as written.
  constexpr std::string_view kClasses[] = {"STANDARD", "STANDARD_IA", "ONEZONE_IA",   "INTELLIGENT_TIERING",
                                           "GLACIER",  "GLACIER_IR",  "DEEP_ARCHIVE", "REDUCED_REDUNDANCY"};
  if (const auto index = match_word(storage_class, kClasses)) storage_class = kClasses[*index];
  in.choice<std::string>("encryption", encryption,
                         {{"AES256", "AES256"}, {"aws:kms", "aws:kms"}, {"aws:kms:dsse", "aws:kms:dsse"}});
  in.text("kms_key", kms_key, kms_key_rule);
  if (!kms_key.empty() && !encryption.starts_with("aws:kms"))
    in.complain("kms_key", "needs encryption = \"aws:kms\" or \"aws:kms:dsse\"", "encryption");
  if (!storage_class.empty()) headers.push_back({"x-amz-storage-class", storage_class});
  if (!encryption.empty()) headers.push_back({"x-amz-server-side-encryption", encryption});
  if (!kms_key.empty()) headers.push_back({"x-amz-server-side-encryption-aws-kms-key-id", kms_key});
}

const char* kept_object_header_rule(std::string_view value) {
  return equal_ignoring_case(value, "Content-Type") ? nullptr : "an object can keep only \"Content-Type\"";
}

bool is_address(const HttpUrl& url) {
  return url.host.find(':') != std::string::npos || url.host.find_first_not_of("0123456789.") == std::string::npos;
}

}  // namespace

S3TargetFactory::S3TargetFactory(ConfigTable& in, const TargetContext& context) {
  options_.naming.site = context.site;
  options_.client.user_agent = "holdfast-" + context.name;
  read_required_http_url(in, "endpoint", options_.place.endpoint, endpoint_rule);
  in.required_text("bucket", options_.place.bucket, bucket_name_rule);
  in.text("region", options_.place.region, word_rule);
  in.choice<bool>("addressing", options_.place.virtual_host, {{"path", false}, {"virtual_host", true}});
  in.required_text("credentials_file", options_.credentials_file, path_rule);
  in.text("profile", options_.profile, profile_rule);
  read_naming(in, options_.naming);
  read_on_existing(in, options_.on_existing);
  options_.naming.keeps_both = options_.naming.uses_paths() && !in.has("on_existing");
  in.choice<S3Conditional>("conditional", options_.conditional,
                           {{"required", S3Conditional::required}, {"if_supported", S3Conditional::if_supported}});
  in.flag("compare", options_.compare);
  batches_ = read_batch_options(in, context, options_.naming.in_batches, options_.naming.compression);
  if (batches_) {
    options_.naming.compression = batches_->compression;
    if (in.has("suffix")) in.complain("suffix", "does not apply to format = \"batches\"; remove it", "format");
    if (!options_.compare)
      in.complain("compare", "cannot be false with format = \"batches\", which must check existing objects", "format");
  }
  read_keeping(in, options_.headers);
  ConfigTable::Texts kept;
  in.texts("keep_headers", kept, kept_object_header_rule, nullptr);
  options_.keeps_content_type = !kept.empty();
  if (!kept.empty() && (options_.naming.format != FileFormat::raw || options_.naming.compression != Compression::none))
    in.complain("keep_headers", "requires format = \"raw\" without compression", "format");
  read_http_client(in, options_.client, options_.proxy_login_file);
  options_.client.https_only = !options_.place.endpoint.starts_with("http://");
  traits_ = {
      .records_at_once = options_.client.window,
      .compresses = batches_ && batches_->compression != Compression::none,
      .takes_pieces = options_.naming.joins_pieces(),
      .ignores_repeats = options_.on_existing != OnExisting::replace,
      .unchecked_advice = "compare = false takes any object for the record's; delete the wrong ones, and refill again"};
  if (batches_) batches_->apply_to(traits_);
}

void S3TargetFactory::validate(const TargetConfig& target, SourceList inputs, Findings& findings) const {
  const KeyLines& lines = target.lines;
  check_http_client(lines, options_.client, options_.proxy_login_file, options_.place.endpoint, "endpoint", findings);
  if (!options_.compare && options_.on_existing == OnExisting::fail)
    findings.error(lines, "compare", "cannot be false with on_existing = \"fail\"", "on_existing");
  if (!options_.compare && options_.naming.uses_paths() && options_.on_existing == OnExisting::skip)
    findings.error(lines, "compare",
                   "cannot be false with layout = \"path\" or keep_file_names, because a later file of the same "
                   "name would be dropped; remove it, or set on_existing = \"replace\" and keep_order = true",
                   "layout");
  if (options_.naming.uses_paths()) check_path_layout(target, options_.on_existing, findings);
  const auto endpoint = parse_s3_endpoint(options_.place.endpoint);
  if (options_.place.virtual_host && endpoint && is_address(*endpoint))
    findings.error(lines, "addressing", "cannot be \"virtual_host\" when the endpoint is an IP address", "endpoint");
  if (options_.place.virtual_host && options_.client.https_only && options_.place.bucket.find('.') != std::string::npos)
    findings.warning(lines, "bucket", "has dots, which wildcard certificates do not match; use addressing = \"path\"",
                     "addressing");
  if (!batches_ && options_.client.window > target.window)
    findings.warning(lines, "window", "is less than in_flight, which limits concurrency; raise it", "in_flight");
  if (options_.naming.format == FileFormat::raw) warn_of_empty_payloads(target, "format", inputs, findings);
}

void S3TargetFactory::check_environment(const KeyLines& lines, Findings& findings) const {
  check_tls_files(options_.client, lines, findings);
  check_secret(options_.proxy_login_file, "proxy_login_file", lines, findings, SecretKind::password);
  if (!check_file(options_.credentials_file, "credentials_file", lines, findings)) return;
  const auto read = S3CredentialsFile(options_.credentials_file, options_.profile).refresh();
  if (!read.ok()) findings.error(lines, "credentials_file", secret_problem(read.error()));
}

std::unique_ptr<Target> S3TargetFactory::create() const {
  if (batches_) return std::make_unique<BatchTarget>(std::make_unique<S3Target>(options_), *batches_);
  return make_s3_target(options_);
}

Result<std::string> S3TargetFactory::replaced_by_refill() const {
  HOLDFAST_TRY(check_replaceable(batches_.has_value(), options_.on_existing));
  if (!options_.compare)
    return cannot_replace("with compare = false, it does not read which record made an object", "objects");
  return "in bucket " + options_.place.bucket + ", the objects whose metadata names one of these records" +
         (options_.naming.by_path ? ". Files that came in pieces stay"
                                  : ", and any object under such a record's key, unless a producer chose the key");
}

std::string S3TargetFactory::address() const {
  return http_origin_text(options_.place.endpoint) + ", bucket " + options_.place.bucket;
}

TargetPreview S3TargetFactory::preview(const Delivery& delivery) const {
  if (batches_) return batches_->preview(delivery, options_.naming.prefix);
  return preview_of_object(s3_object(delivery, options_.naming).key);
}

CertifiedTarget S3TargetFactory::for_certification(const std::string& /*subject*/) const {
  auto url = parse_s3_endpoint(options_.place.endpoint);
  if (url && options_.place.virtual_host) url->host = options_.place.bucket + '.' + url->host;
  CertifiedTarget target = certified_over_http<S3Target>(options_, url);
  target.readback = make_s3_readback(options_);
  target.stores_by_key = true;
  if (traits_.takes_pieces) {
    // Only the checks of faults go through the proxy, and they send no pieces.
    target.make = [make = std::move(target.make), options = options_](const std::string& connect_to) {
      return connect_to.empty() ? make_s3_target(options) : make(connect_to);
    };
    target.take_joined_file = std::bind_front(take_joined_object, options_);
  }
  if (batches_) {
    std::vector<Condition> conditions;
    if (options_.conditional == S3Conditional::if_supported)
      conditions.push_back({"conditional",
                            "without conditional writes, a late upload can repeat rows, with equal key; safe if "
                            "readers keep one row per key, or with conditional = \"required\""});
    return certified_in_batches(std::move(target), *batches_, std::move(conditions));
  }
  target.conditions = [options = options_](const DueRecord& record) { return ask_s3_conditions(options, record); };
  return target;
}

TargetType s3_target_type() {
  return {"s3", parse_target<S3TargetFactory>, kCodes};
}

}  // namespace holdfast
