// The bulk API of a search server. HOLDFAST_OPENSEARCH names a conda environment with the real OpenSearch. Without it,
// a mock answers as OpenSearch 3.5 does, for documents like {"n":1} and the actions `index` and `create`.
//
// Threads: any.
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <mutex>
#include <set>
#include <string>

#include "appliance/base/json.h"
#include "crypto/text.h"
#include "forwarder/clients/http/http_client.h"
#include "spool/base/ascii.h"
#include "tests/support/net/free_port.h"
#include "tests/support/patience.h"
#include "tests/support/program.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

class SearchServer {
 public:
  SearchServer() {
    if (const char* prefix = std::getenv("HOLDFAST_OPENSEARCH")) start(prefix);
  }

  // Its field `n` takes only numbers.
  void create_index(const std::string& name) const {
    if (port_ == 0) return;
    EXPECT_EQ(ask("PUT", '/' + name, R"({"mappings":{"properties":{"n":{"type":"long"}}}})").status, 200);
  }

  // A blocked index refuses each item with 429, as when the disk is full.
  void set_blocked(const std::string& index, bool is_blocked) {
    const std::lock_guard lock(mutex_);
    mock_[index].is_blocked = is_blocked;
    if (port_ == 0) return;
    const std::string settings = fmt::format(R"({{"index.blocks.read_only_allow_delete":{}}})", is_blocked);
    EXPECT_EQ(ask("PUT", '/' + index + "/_settings", settings).status, 200);
  }

  StubAnswer bulk(const std::string& body) {
    if (port_ != 0) return ask("POST", "/_bulk", body);
    const std::lock_guard lock(mutex_);
    std::string items;
    for (std::string_view rest = body; !rest.empty();) {
      const Json action = parse_json(take_until(rest, "\n")).value_or(Json());
      const Json document = parse_json(take_until(rest, "\n")).value_or(Json());
      const auto& [name, address] = action.fields().at(0);
      items += fmt::format(R"({}{{"{}":{{{}}}}})", items.empty() ? "" : ",", name, mock_item(name, address, document));
    }
    const bool has_errors = items.find(R"("error")") != std::string::npos;
    return {200, {}, fmt::format(R"({{"took":7,"errors":{},"items":[{}]}})", has_errors, items)};
  }

  // The `n` of each document.
  std::multiset<std::uint64_t> numbers(const std::string& index) {
    const std::lock_guard lock(mutex_);
    std::multiset<std::uint64_t> found;
    for (const auto& [id, number] : mock_[index].documents) found.insert(number);
    if (port_ == 0) return found;
    EXPECT_EQ(ask("POST", '/' + index + "/_refresh").status, 200);
    const Json result = parse_json(ask("GET", '/' + index + "/_search?size=10000").body).value_or(Json());
    for (const Json& hit : result["hits"]["hits"].list()) found.insert(hit["_source"]["n"].count());
    return found;
  }

 private:
  struct MockIndex {
    std::map<std::string, std::uint64_t> documents;  // by id
    bool is_blocked = false;
  };

  void start(const std::string& prefix) {
    const std::string home = prefix + "/libexec/opensearch", config = directory_ / "config";
    std::filesystem::copy(home + "/config", config);
    std::ofstream(config + "/jvm.options")
        << "-Xmx512m\n-XX:+UseSerialGC\n-XX:TieredStopAtLevel=1\n-javaagent:agent/opensearch-agent.jar\n";
    port_ = free_port();
    // With the disk's thresholds, the server would set and lift the block by itself.
    std::ofstream(config + "/opensearch.yml") << fmt::format(
        "discovery.type: single-node\nnetwork.host: 127.0.0.1\nhttp.port: {}\ntransport.port: {}\npath.data: {}\n"
        "path.logs: {}\ncluster.routing.allocation.disk.threshold_enabled: false\n",
        port_, free_port(), directory_ / "data", directory_ / "logs");
    std::vector<std::string> command{home + "/bin/opensearch"};
    if (::geteuid() == 0) {  // it refuses to run as root
      ASSERT_EQ(run_program({"chown", "-R", "65534", directory_.path()}).code, 0);
      command.insert(command.begin(),
                     {"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--pdeathsig=keep"});
    }
    const std::string log = directory_ / "server.log";
    process_.start(command, {log, log},
                   {"OPENSEARCH_JAVA_HOME=" + prefix + "/lib/jvm", "OPENSEARCH_PATH_CONF=" + config,
                    "OPENSEARCH_TMPDIR=" + directory_.path()});
    const auto is_up = [&] { return !process_.running() || ask("GET", "/_cluster/health").status == 200; };
    // Limit: the JVM needs half a minute on a busy machine.
    ASSERT_TRUE(eventually(is_up, 4 * kPatience, std::chrono::milliseconds(250)) && process_.running())
        << file_text(log);
  }

  StubAnswer ask(const char* method, const std::string& path, const std::string& body = "") const {
    HttpClientOptions options;
    options.https_only = false;
    options.response_bytes = std::size_t{32} << 20;
    const std::string url = fmt::format("http://127.0.0.1:{}{}", port_, path);
    const auto response =
        HttpClient(options).exchange({0, method, url, {{"Content-Type", "application/json"}}, as_bytes(body)});
    return response.ok() ? StubAnswer{response->status, {}, response->body} : StubAnswer{502, {}, ""};
  }

  std::string mock_item(const std::string& action, const Json& address, const Json& document) {
    const std::string& name = address["_index"].text();
    MockIndex& index = mock_[name];
    const std::string id = address["_id"].is_null() ? fmt::format("{:020}", ++last_id_) : address["_id"].text();
    const std::string head = fmt::format(R"("_index":"{}","_id":"{}",)", name, id);
    const auto error = [&](int status, const char* type, const char* reason) {
      return head + fmt::format(R"("status":{},"error":{{"type":"{}","reason":"{}"}})", status, type, reason);
    };
    if (index.is_blocked) return error(429, "cluster_block_exception", "blocked by: [TOO_MANY_REQUESTS/12/disk usage]");
    if (!document["n"].text().empty()) return error(400, "mapper_parsing_exception", "failed to parse field [n]");
    if (action == "create" && index.documents.contains(id))
      return error(409, "version_conflict_engine_exception", "version conflict, document already exists");
    index.documents[id] = document["n"].count();
    return head + R"("_version":1,"result":"created","_shards":{"total":2,"successful":1,"failed":0},"_seq_no":1000,)"
                  R"("_primary_term":1,"status":201)";
  }

  const TemporaryDirectory directory_;
  Program process_;
  int port_ = 0;  // 0: the mock
  std::mutex mutex_;
  std::map<std::string, MockIndex> mock_;
  std::uint64_t last_id_ = 0;
};

}  // namespace holdfast
