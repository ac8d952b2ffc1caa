// Targets with format = "batches" whose plans are on a simulated disk. Their records need not be in the spool.
#pragma once

#include <set>

#include "crypto/text.h"
#include "forwarder/clients/batches/batch_target.h"
#include "forwarder/targets/file/batch_directory.h"
#include "spool/record/payload_field.h"
#include "tests/forwarder/targets/file/simulated_directory.h"
#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/support/batch_lines.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {

class BatchWorld : public TargetWorld {
 public:
  // The first sequences stay due, as if they had not been settled, so their plans are kept.
  BatchWorld() { EXPECT_TRUE(device_.open() && device_.put(1, 5)); }

  bool writes_batches() const override { return true; }
  std::unique_ptr<Target> target() override {
    auto made = std::make_unique<BatchTarget>(store(), BatchOptions{"truck-07", "hub", Compression::gzip, 500});
    made->set_device({.health = {}, .storage = {device_.spool.get(), device_.hub, &state_}});
    return made;
  }
  std::multimap<std::string, std::string> upstream() override {
    std::multiset<std::pair<std::string, std::string>> sorted;
    for (const auto& [name, content] : objects()) {
      for (const std::string& line : batch_lines(as_bytes(content)))
        sorted.emplace(batch_field(line, "key"), payload_of(line));
    }
    return {sorted.begin(), sorted.end()};
  }
  virtual std::map<std::string, std::string> objects() = 0;

 private:
  virtual std::unique_ptr<Target> store() = 0;

  static std::string payload_of(const std::string& line) {
    if (const std::string base64 = batch_field(line, "payload_base64"); !base64.empty())
      return std::string(as_text(from_base64(base64).value()));
    return std::get<JsonValue>(read_json_value('"' + batch_field(line, "payload_text") + '"')).text;
  }

  SpoolWorld device_;
  SimulatedFileSystem state_;
};

class FileBatchWorld final : public BatchWorld {
 public:
  std::map<std::string, std::string> objects() override {
    std::map<std::string, std::string> found;
    for (const std::string& path : directory_.fs.files()) found[path] = as_text(directory_.fs.bytes(path));
    return found;
  }
  void break_upstream() override { directory_.fs.set_read_only(true); }
  void repair_upstream() override { directory_.fs.set_read_only(false); }
  bool uses_network() const override { return false; }

 private:
  std::unique_ptr<Target> store() override { return std::make_unique<BatchDirectory>(directory_.opener(), "w"); }

  SimulatedDirectory directory_;
};

class S3BatchWorld final : public BatchWorld {
 public:
  explicit S3BatchWorld(S3Conditional conditional = S3Conditional::required) : conditional_(conditional) {
    write_s3_credentials(directory_ / "credentials", "AKIDEXAMPLE", "secret");
  }

  S3Stub& bucket() { return bucket_; }
  std::map<std::string, std::string> objects() override {
    std::map<std::string, std::string> found;
    for (const auto& [name, object] : bucket_.objects()) found[name] = object.content;
    return found;
  }
  void break_upstream() override { bucket_.stub().stop(); }
  void repair_upstream() override { bucket_.stub().start(); }
  bool hang(Target& /*target*/) override {
    bucket_.first_ask([](const StubRequest&) { return StubAnswer{200, {}, "", {}, Manner::hang}; });
    return true;
  }

 private:
  std::unique_ptr<Target> store() override {
    S3TargetOptions options = s3_options(bucket_.url(), directory_ / "credentials");
    options.naming.in_batches = true;
    options.naming.compression = Compression::gzip;
    options.conditional = conditional_;
    return std::make_unique<S3Target>(options);
  }

  const S3Conditional conditional_;
  const TemporaryDirectory directory_;
  S3Stub bucket_;
};

}  // namespace holdfast
