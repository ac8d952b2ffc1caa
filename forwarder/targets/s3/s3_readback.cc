// What a bucket holds of given records: for certification.
#include "forwarder/clients/http/http_client.h"
#include "forwarder/targets/s3/s3_error.h"
#include "forwarder/targets/s3/s3_target.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostRead = 256u << 20;  // of one object

class S3Readback : public Readback {
 public:
  explicit S3Readback(S3TargetOptions options) : naming_(options.naming), store_(std::move(options)) {}

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    std::vector<Held> held;
    for (const Delivery& record : records) {
      const S3Object object = s3_object(record, naming_);
      const Result<HttpResponse> found = ask("GET", object.key);
      if (!found.ok()) return found.error();
      if (found->status == 404 && is_of_key(*found)) {
        held.push_back({});
        continue;
      }
      if (found->status != 200) return refused(*found);
      const S3Likeness likeness = s3_likeness(object, *found);
      const bool told = likeness == S3Likeness::same_try || likeness == S3Likeness::same_content;
      held.push_back({1, told && found->body == as_text(object.content)});
    }
    return held;
  }

  Result<void> remove(std::span<const Delivery> records) override {
    for (const Delivery& record : records) {
      const Result<HttpResponse> gone = ask("DELETE", s3_object(record, naming_).key);
      if (!gone.ok()) return gone.error();
      const bool is_gone = gone->status / 100 == 2 || (gone->status == 404 && is_of_key(*gone));
      if (!is_gone) return refused(*gone);
      versioned_ |= gone->header("x-amz-delete-marker") == "true";
    }
    return {};
  }

  std::string leftovers() const override {
    return versioned_ ? "the bucket has versioning or Object Lock, so versions remain behind delete markers" : "";
  }

 private:
  // "No such bucket" says nothing of an object.
  static bool is_of_key(const HttpResponse& response) { return s3_error_code(response.body) == "NoSuchKey"; }

  static Error refused(const HttpResponse& response) {
    const char* remedy = response.status == 403 ? "; grant s3:GetObject, s3:ListBucket and s3:DeleteObject, and with "
                                                  "KMS encryption kms:Decrypt"
                                                : "";
    return {ErrorKind::unavailable, "the object store returned HTTP " + std::to_string(response.status) + remedy};
  }

  Result<HttpResponse> ask(const char* method, const std::string& key) {
    auto response = store_.ask(method, key, [](const HttpResponse& refusal) { return refusal.status / 100 == 4; });
    if (response.ok() && response->fault != HttpFault::none) {
      const char* code = response->fault == HttpFault::file_unusable ? "file_unusable" : "";
      return coded_error(ErrorKind::unavailable, code, http_fault_text(response->fault));
    }
    return response;
  }

  const S3Naming naming_;
  S3Target store_;
  bool versioned_ = false;
};

}  // namespace

std::unique_ptr<Readback> make_s3_readback(S3TargetOptions options) {
  options.client.response_bytes = kMostRead;
  return std::make_unique<S3Readback>(std::move(options));
}

}  // namespace holdfast
