// What commands ask of a target that has several tables and an inbox.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "spool/base/result.h"

namespace holdfast {

struct SchemaRequest {
  std::string table{};           // empty: all
  bool has_global_keys = false;  // another site can derive the same keys, so an existing inbox must cause an error
  bool keeps_delivered = false;  // refills are expected, and need an index
};

// Its texts may quote the server.
struct TableReport {
  bool all_exist = false;
  std::vector<std::string> created{};
  std::vector<std::string> problems{};  // that the operator must solve
  std::string failure{};                // why the work ended early; empty if it was only declined
  std::string statements{};             // for an administrator, after a failure
};
// Gets the names of the missing tables, and returns whether to create them.
using ConfirmTables = std::function<bool(const std::string& names)>;

// See TargetTraits::tables.
class HasTables {
 public:
  virtual ~HasTables() = default;
  virtual Result<std::string> schema_for(const SchemaRequest& request) const = 0;
  // Connects, and runs that schema's statements for the missing tables, each with its index. It changes no other table.
  virtual TableReport create_tables(const SchemaRequest& request, const ConfirmTables& confirm) const = 0;
  // Connects, and changes nothing. `invalid` says what --replace lacks; `unavailable` means that it could not ask.
  virtual Result<void> check_replacement() const = 0;
  // Connects, and changes nothing. The GRANT statements without which a refill cannot look for its rows (K13).
  virtual Result<std::string> missing_lookup_grants() const = 0;
  // What `refill start` warns of, as a clause with its remedy; may be empty.
  virtual std::string refill_note() const = 0;
  // The text of kColumnNeverFilled according to the stored state; empty if there is no such warning.
  virtual std::string unfilled_columns() const = 0;
};

}  // namespace holdfast
