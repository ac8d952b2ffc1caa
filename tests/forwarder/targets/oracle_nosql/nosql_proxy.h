// A simulation of the Oracle NoSQL HTTP proxy with one table, written after its documented behaviour and its source.
// It is not the real server. It shares holdfast's codec, which nosql_codec_test.cc checks against Oracle's SDK.
#pragma once

#include <fmt/format.h>

#include <map>
#include <mutex>
#include <set>

#include "crypto/text.h"
#include "forwarder/targets/oracle_nosql/nosql_target.h"
#include "tests/forwarder/targets/target_worlds.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {

// The value at a path of names; a null if there is none.
inline NsonValue nson_at(NsonValue value, std::initializer_list<std::string_view> path) {
  for (const std::string_view name : path) value = find_nson(value, name).value_or(NsonValue());
  return value;
}

inline NsonValue nson_of(std::string_view bytes) {
  return read_nson(bytes).value_or(NsonValue());
}

inline StubAnswer http_answer(int status, std::string body = {}, Manner manner = Manner::whole) {
  return {status, {}, std::move(body), {}, manner};
}

inline StubAnswer nosql_error(int code, std::string_view message = "text of the server") {
  NsonWriter out;
  out.begin_map();
  out.name("e").int32(code);
  out.name("x").string(message);
  out.end();
  return http_answer(200, out.take());
}

class NosqlProxy {
 public:
  static constexpr int kRemove = 0, kGet = 2, kPut = 3, kPutIfAbsent = 4, kGetTable = 11;

  struct State {
    std::string table = "records";
    std::string key_column = "record_key";
    std::map<std::string, std::string> columns{{"record_key", "STRING"}, {"record_json", "JSON"}};
    std::string more_schema;  // further members, each followed by a comma
    std::string password;     // of the user "edge"; empty: the store is not secured
    bool extends_sessions = true;
    std::set<std::string> tokens;
    std::map<std::string, std::string> rows;  // NSON by key
    int logins = 0, failed_logins = 0, renewals = 0;
    std::map<int, int> operations;
    std::vector<StubRequest> requests;
    // May answer instead. `operation` is -1 for a login or a renewal.
    std::function<std::optional<StubAnswer>(State& state, int operation, const StubRequest& request)> intercept;
  };

  void change(const std::function<void(State&)>& apply) {
    const std::lock_guard lock(mutex_);
    apply(state_);
  }
  State state() const {
    const std::lock_guard lock(mutex_);
    return state_;
  }
  // Answers every request of one operation in the same way.
  void answer(int operation, const StubAnswer& answer) {
    change([&](State& state) {
      state.intercept = [=](State&, int asked, const StubRequest&) {
        return asked == operation ? std::optional(answer) : std::nullopt;
      };
    });
  }
  void recover() {
    change([](State& state) { state.intercept = nullptr; });
  }

  HttpStub& stub() { return stub_; }
  std::string url() const { return stub_.url(""); }
  NosqlOptions options() const {
    NosqlOptions options;
    options.endpoint = url();
    options.requests.table.name = "records";
    options.client.https_only = false;
    return options;
  }

 private:
  StubAnswer serve(const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    state_.requests.push_back(request);
    const bool data = request.path == "/V2/nosql/data" && request.body.starts_with(std::string_view("\0\4", 2));
    const NsonValue root = data ? nson_of(std::string_view(request.body).substr(2)) : NsonValue();
    const int operation = data ? static_cast<int>(nson_at(root, {"h", "o"}).integer) : -1;
    ++state_.operations[operation];
    if (state_.intercept) {
      if (const auto answer = state_.intercept(state_, operation, request)) return *answer;
    }
    const std::string authorization = request.header("authorization");
    if (request.path == "/V2/nosql/security/login") return log_in(authorization);
    if (request.path == "/V2/nosql/security/renew") return renew(authorization);
    if (!data) return http_answer(404);
    if (request.header("x-nosql-request-id").empty()) return nosql_error(17);
    const bool secure = !state_.password.empty();
    if (secure && authorization.empty())
      return nosql_error(4, "PUT: Illegal Argument: Missing authentication information");
    if (nson_at(root, {"h", "n"}).bytes != state_.table) return nosql_error(2);
    if (operation == kGetTable) return describe();  // the proxy does not check the token for this
    if (secure && !state_.tokens.contains(authorization)) return nosql_error(105);
    return operation == kPut || operation == kPutIfAbsent ? put(operation, nson_at(root, {"p"}))
                                                          : get_or_remove(operation, nson_at(root, {"p"}));
  }

  StubAnswer new_token() {
    const std::string token = fmt::format("70C3{:08X}", state_.logins + state_.renewals);
    state_.tokens.insert("Bearer " + token);
    return http_answer(200, fmt::format(R"({{"token":"{}", "expireAt":4102444800000}})", token));
  }

  StubAnswer log_in(const std::string& authorization) {
    if (authorization != "Basic " + to_base64(as_bytes("edge:" + state_.password))) {
      ++state_.failed_logins;
      return http_answer(400, "Problem: oracle.kv.AuthenticationFailureException");
    }
    ++state_.logins;
    return new_token();
  }

  StubAnswer renew(const std::string& authorization) {
    if (!state_.extends_sessions || !state_.tokens.contains(authorization)) return http_answer(400, "Problem");
    ++state_.renewals;
    return new_token();
  }

  StubAnswer describe() const {
    std::string fields;
    for (const auto& [name, type] : state_.columns)
      fields += fmt::format(R"({}{{"name":"{}","type":"{}","nullable":true}})", fields.empty() ? "" : ",", name, type);
    NsonWriter out;
    out.begin_map();
    out.name("n").string(state_.table);
    out.name("as").int32(0);
    out.name("ac").string(fmt::format(R"({{"json_version":2,"type":"table",{}"fields":[{}],"primaryKey":["{}"]}})",
                                      state_.more_schema, fields, state_.key_column));
    out.end();
    return http_answer(200, out.take());
  }

  StubAnswer put(int operation, const NsonValue& payload) {
    NsonWriter row;
    bool unknown_column = false;
    row.begin_map();
    visit_nson(nson_at(payload, {"l"}), [&](std::string_view name, const NsonValue& value) {
      if (state_.columns.contains(std::string(name))) return row.name(name).value(value);
      unknown_column = true;
    });
    row.end();
    const NsonValue key = nson_at(payload, {"l", state_.key_column});
    if (key.type != NsonType::string || (unknown_column && nson_at(payload, {"ec"}).integer != 0))
      return nosql_error(4);

    const auto existing = state_.rows.find(std::string(key.bytes));
    const bool exists = existing != state_.rows.end();
    const bool stores = !exists || operation == kPut;
    NsonWriter out;
    out.begin_map();
    out.name("e").int32(0);
    if (stores) out.name("rv").value({NsonType::binary, 0, "version"});
    if (exists && nson_at(payload, {"rr"}).integer != 0) {
      out.name("ri").begin_map();
      out.name("el").value(nson_of(existing->second));
      out.end();
    }
    out.end();
    if (stores) state_.rows[std::string(key.bytes)] = row.take();
    return http_answer(200, out.take());
  }

  StubAnswer get_or_remove(int operation, const NsonValue& payload) {
    const std::string key(nson_at(payload, {"k", state_.key_column}).bytes);
    NsonWriter out;
    out.begin_map();
    out.name("e").int32(0);
    if (operation == kRemove) out.name("ss").boolean(state_.rows.erase(key) > 0);
    if (operation == kGet && state_.rows.contains(key)) {
      out.name("r").begin_map();
      out.name("l").value(nson_of(state_.rows.at(key)));
      out.end();
    }
    out.end();
    return http_answer(200, out.take());
  }

  mutable std::mutex mutex_;
  State state_;
  HttpStub stub_{[this](const StubRequest& request) { return serve(request); }};
};

class NosqlWorld : public TargetWorld {
 public:
  std::unique_ptr<Target> target() override {
    NosqlOptions options = proxy_.options();
    options.client.deadline = timeout();
    options.client.window = request_window(options.client.window);
    return std::make_unique<NosqlTarget>(options);
  }
  std::multimap<std::string, std::string> upstream() override {
    std::multimap<std::string, std::string> copies;
    for (const auto& [key, row] : proxy_.state().rows) {
      const auto payload = from_base64(nson_at(nson_of(row), {"record_json", "payload"}).bytes);
      copies.emplace(key, payload ? as_text(*payload) : "not base64");
    }
    return copies;
  }
  void break_upstream() override { proxy_.stub().stop(); }
  void repair_upstream() override { proxy_.stub().start(); }
  bool hang(Target&) override {
    proxy_.answer(NosqlProxy::kPutIfAbsent, http_answer(200, "", Manner::hang));
    return true;
  }
  bool hang_on_subject() override {
    proxy_.change([](NosqlProxy::State& state) {
      state.intercept = [](NosqlProxy::State&, int, const StubRequest& request) -> std::optional<StubAnswer> {
        if (request.body.find(kHangingSubject) == std::string::npos) return std::nullopt;
        return http_answer(200, "", Manner::hang);
      };
    });
    return true;
  }

 private:
  NosqlProxy proxy_;
};

}  // namespace holdfast
