#include "forwarder/targets/oracle_nosql/nosql_protocol.h"

namespace holdfast {
namespace {

enum class NosqlOperation : std::uint8_t { remove = 0, get = 2, put = 3, put_if_absent = 4, get_table = 11 };

constexpr char kProtocolVersion = 4;
constexpr std::int32_t kUnknownTopology = -1, kAbsoluteConsistency = 0;
constexpr char kBadProtocolMessage = 17;

// Two bits each for the master's sync policy, the replicas' sync policy and the acknowledgement policy.
std::int32_t durability(bool sync_replicas) {
  constexpr std::int32_t kSync = 1, kNoSync = 2, kSimpleMajority = 3;
  return kSync | (sync_replicas ? kSync : kNoSync) << 2 | kSimpleMajority << 4;
}

template <typename WritePayload>
std::string request_body(const NosqlRequests& requests, NosqlOperation operation, const WritePayload& write_payload) {
  NsonWriter out(std::string{'\0', kProtocolVersion});
  out.begin_map();
  out.name("h").begin_map();
  out.name("v").int32(kProtocolVersion);
  out.name("n").string(requests.table.full_name());
  out.name("o").int32(static_cast<std::int32_t>(operation));
  out.name("t").int32(requests.timeout_ms);
  out.name("ts").int32(kUnknownTopology);
  out.end();
  out.name("p").begin_map();
  write_payload(out);
  out.end();
  out.end();
  return out.take();
}

// Reads the row from a map that also has its version and times. Returns false if either map is malformed.
bool read_row(const NsonValue& parent, std::string_view row_name, std::optional<NsonValue>& row) {
  const auto take = [&](std::string_view name, const NsonValue& item) {
    if (name == row_name) row = item;
  };
  if (parent.type != NsonType::map || !visit_nson(parent, take)) return false;
  return !row || (row->type == NsonType::map && visit_nson(*row, [](std::string_view, const NsonValue&) {}));
}

// Returns false if a known field has the wrong type.
bool read_field(std::string_view name, const NsonValue& field, NosqlResponse& response) {
  if (name == "e") {
    response.error = static_cast<std::int32_t>(field.integer);
    return field.type == NsonType::int32;
  }
  if (name == "rv") {
    response.stored = true;
    return field.type == NsonType::binary;
  }
  if (name == "x" || name == "ac") {
    (name == "x" ? response.message : response.schema) = field.bytes;
    return field.type == NsonType::string || field.type == NsonType::json_null;
  }
  if (name == "ri") return read_row(field, "el", response.row);
  if (name == "r") return read_row(field, "l", response.row) && response.row;
  return true;
}

}  // namespace

std::string NosqlRequests::put(const Delivery& delivery) const {
  const auto operation = on_existing == OnExisting::replace ? NosqlOperation::put : NosqlOperation::put_if_absent;
  return request_body(*this, operation, [&](NsonWriter& out) {
    out.name("du").int32(durability(sync_replicas));
    out.name("rr").boolean(true);  // return the existing row, to compare it
    // Without an exact match, the proxy drops a value for which the table has no column, and confirms the put.
    out.name("ec").boolean(true);
    write_nosql_row(out.name("l"), table, delivery);
  });
}

std::string NosqlRequests::get(const Delivery& delivery) const {
  return request_body(*this, NosqlOperation::get, [&](NsonWriter& out) {
    out.name("co").begin_map();
    out.name("y").int32(kAbsoluteConsistency);
    out.end();
    write_nosql_key(out.name("k"), table, delivery);
  });
}

std::string NosqlRequests::remove(const Delivery& delivery) const {
  return request_body(*this, NosqlOperation::remove, [&](NsonWriter& out) {
    out.name("du").int32(durability(sync_replicas));
    out.name("rr").boolean(false);
    write_nosql_key(out.name("k"), table, delivery);
  });
}

std::string NosqlRequests::describe_table() const {
  return request_body(*this, NosqlOperation::get_table, [](NsonWriter&) {});
}

std::optional<NosqlResponse> read_nosql_response(std::string_view body) {
  NosqlResponse response;
  // Older protocols start with the error code. Neither of these is an NSON type.
  if (body.starts_with(kBadProtocolMessage) || body.starts_with(static_cast<char>(kNosqlUnsupportedProtocol))) {
    response.error = kNosqlUnsupportedProtocol;
    return response;
  }
  const auto root = read_nson(body);
  bool valid = true;
  const auto read = [&](std::string_view name, const NsonValue& field) { valid &= read_field(name, field, response); };
  if (!root || root->type != NsonType::map || !visit_nson(*root, read) || !valid) return std::nullopt;
  return response;
}

}  // namespace holdfast
