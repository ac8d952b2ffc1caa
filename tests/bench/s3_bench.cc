// The S3 target: the real program with a backlog in files, against libcurl in a tight loop that puts the same objects,
// signed before. Into a real store, which takes most of the time there is; and into one of ours that keeps nothing,
// which shows what reading, signing and settling cost.
#include <fmt/format.h>

#include <fstream>

#include "forwarder/targets/s3/s3_bucket.h"
#include "forwarder/targets/s3/s3_object.h"
#include "spool/base/check.h"
#include "tests/bench/drain.h"
#include "tests/bench/plain_http.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/swift_server.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

constexpr std::size_t kUsual = 32;

// A bucket, and how it is written to.
struct Bucket {
  std::string name;
  S3Credentials credentials;
  bool conditional = true;  // the store knows If-None-Match
  std::size_t in_flight = kUsual;
};

// Without the condition nothing is looked at before it is put, or the limit would do half of the work.
std::string target_table(const Bucket& bucket, const std::string& at, const std::string& credentials_file) {
  std::ofstream(credentials_file) << fmt::format("[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
                                                 bucket.credentials.access_key, bucket.credentials.secret);
  return fmt::format(
      "type = \"s3\"\nendpoint = \"http://{}\"\nbucket = \"{}\"\ncredentials_file = \"{}\"\nin_flight = {}\n{}", at,
      bucket.name, credentials_file, bucket.in_flight,
      bucket.conditional ? "" : "conditional = \"if_supported\"\ncompare = false\n");
}

// Each under a name of its own.
double limit(const Bucket& bucket, const std::string& at, std::uint64_t count) {
  const DueRecord record = bench_record();
  const S3Object object = s3_object({&record, "seq:bench:EDGE:1:1"}, {"", "", FileFormat::raw, kBenchSite});
  std::vector<Header> headers = object.metadata;
  headers.push_back({"Content-Type", "application/octet-stream"});
  headers.push_back({"x-amz-checksum-crc32c", object.crc32c});
  if (bucket.conditional) headers.push_back({"If-None-Match", "*"});
  S3Bucket signer({"http://" + at, bucket.name}, system_clock());
  std::vector<HttpRequest> requests;
  for (std::uint64_t i = 0; i < count; ++i)
    requests.push_back(
        signer.request("PUT", fmt::format("plain-{}", i), bucket.credentials, headers, object.content, object.sha256));
  return plain_http_rate(requests, count, bucket.in_flight, 200);
}

// Nothing has a name; a second put of the same is refused, which proves the condition.
StubAnswer answer_as_store(const StubRequest& request, std::string& last) {
  if (request.method != "PUT") return {404, {}, ""};
  if (std::exchange(last, request.path) == request.path) return {412, {}, ""};
  return {200, {{"ETag", "\"1\""}}, ""};
}

Upstream swift_upstream() {
  struct Store {
    TemporaryDirectory directory;
    SwiftServer server;
    Bucket bucket{"", {server.access_key(), server.secret(), ""}, false};
    int buckets = 0;
  };
  const auto store = std::make_shared<Store>();
  Upstream upstream;
  upstream.address = store->server.url().substr(std::string("http://").size());
  upstream.target = [store](const std::string& at) {
    return target_table(store->bucket, at, store->directory / "credentials");
  };
  upstream.limit = [store](const std::string& at, std::uint64_t count) { return limit(store->bucket, at, count); };
  upstream.empty = [store] {
    store->bucket.name = fmt::format("bench-{}", ++store->buckets);
    S3Bucket bucket({store->server.url(), store->bucket.name}, system_clock());
    HttpClientOptions options;
    options.https_only = false;
    const auto made = HttpClient(options).exchange(bucket.request("PUT", "", store->bucket.credentials));
    CHECK(made.ok() && made->status == 200);
  };
  upstream.stop = [store] { store->server.stop(); };
  upstream.start = [store] { store->server.start(); };
  return upstream;
}

void measure(const std::string& name, const Upstream& upstream, std::uint64_t count, int rounds) {
  Edge edge(count);
  const Pair pair = drain(edge, upstream, rounds);
  report(name, pair.ours, pair.limit, "records/s");
}

}  // namespace

Upstream s3_upstream(std::size_t in_flight) {
  struct Store {
    TemporaryDirectory directory;
    std::string last;
    HttpStub stub{[this](const StubRequest& request) { return answer_as_store(request, last); }};
  };
  const auto store = std::make_shared<Store>();
  const Bucket bucket{"bench", {"A", "s", ""}, true, in_flight};
  Upstream upstream;
  upstream.address = fmt::format("127.0.0.1:{}", store->stub.port());
  upstream.target = [=](const std::string& at) { return target_table(bucket, at, store->directory / "credentials"); };
  upstream.limit = [=](const std::string& at, std::uint64_t count) { return limit(bucket, at, count); };
  upstream.stop = [store] { store->stub.stop(); };
  upstream.start = [store] { store->stub.start(); };
  return upstream;
}

void measure_s3(const Scale& scale) {
  if (why_no_swift().empty()) measure("drain_s3", swift_upstream(), scale.quick ? 300 : 2'000, scale.quick ? 1 : 5);
  measure("drain_s3_stub", s3_upstream(kUsual), scale.quick ? 6'000 : 30'000, scale.quick ? 1 : 5);
}

}  // namespace holdfast
