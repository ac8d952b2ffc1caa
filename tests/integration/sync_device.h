// A device for the tests of `holdfast sync`, and the HTTP endpoint that it delivers to.
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <set>

#include "tests/support/appliance.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

inline testing::AssertionResult exits_saying(const ProgramAnswer& answer, int code, const std::string& part) {
  if (answer.code == code && (answer.out + answer.err).find(part) != std::string::npos)
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << "exit code " << answer.code << " with:\n" << answer.out << answer.err;
}

// Rejects the payloads that begin with "bad".
class SyncEndpoint {
 public:
  // A [[target]] that further keys may follow.
  std::string table() const {
    return fmt::format("[[target]]\nname = \"api\"\ntype = \"http\"\nurl = \"{}\"\nbody = \"raw\"\n", stub_.url());
  }
  // How many different payloads with this prefix it has accepted.
  int count(std::string_view prefix = "") {
    const std::lock_guard lock(mutex_);
    return static_cast<int>(std::ranges::count_if(accepted_, [&](const auto& one) { return one.starts_with(prefix); }));
  }
  // How many different payloads it has rejected.
  std::size_t rejected() {
    const std::lock_guard lock(mutex_);
    return rejected_.size();
  }
  int requests() const { return stub_.requests(); }

  std::atomic<int> refuses_all_with = 0;
  std::atomic<bool> accepts_bad = false;

 private:
  StubAnswer respond(const StubRequest& request) {
    StubAnswer answer;
    const std::lock_guard lock(mutex_);
    if (const int status = refuses_all_with; status != 0) {
      answer.status = status;
    } else if (request.body.starts_with("bad") && !accepts_bad) {
      rejected_.insert(request.body);
      answer.status = 400;
      answer.body = "unit must be celsius";
    } else if (!request.body.empty()) {
      accepted_.insert(request.body);
    }
    return answer;
  }

  std::mutex mutex_;
  std::set<std::string> accepted_, rejected_;
  HttpStub stub_{[this](const StubRequest& request) { return respond(request); }};
};

struct SyncDevice {
  // `source` and `target` are further keys of those tables.
  void configure(const std::string& source, const std::string& target = "", const std::string& spool = "") {
    box.configure({"[[source]]\nname = \"in\"\n" + source + '\n' + endpoint.table() + target + '\n',
                   "journal_bytes = \"8MiB\"\n" + spool});
  }
  ProgramAnswer sync(std::vector<std::string> options = {}) const {
    options.insert(options.begin(), {"sync", "--timeout", "100s"});
    return box.command(options, std::chrono::minutes(2));
  }

  SyncEndpoint endpoint;
  Appliance box{holdfast_binary(), {}};
};

}  // namespace holdfast
