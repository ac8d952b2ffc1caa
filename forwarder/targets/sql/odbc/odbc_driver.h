// The wrapper around unixODBC. The driver manager is loaded at first use, so a device without an odbc target neither
// needs it nor spends memory on it.
//
// Any call of an OdbcDriver, its destructor included, may block for ever; odbc_connection.h bounds them.
// Threads: one at a time for each OdbcDriver.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "forwarder/targets/sql/odbc/odbc_options.h"
#include "forwarder/targets/sql/odbc/odbc_parameters.h"

namespace holdfast {

// What odbcinst.ini and odbc.ini list.
struct OdbcInstallation {
  OdbcAttributes drivers;       // name and library
  OdbcAttributes data_sources;  // name and driver
};
// Loads no driver. The error says what to install, and has no code.
Result<OdbcInstallation> read_odbc_installation();

struct OdbcDiagnostic {
  std::string state;
  int number = 0;    // the driver's native error
  std::string text;  // may quote a record or the connection string
};

struct OdbcResult {
  bool ok = true;
  std::vector<OdbcDiagnostic> diagnostics = {};  // warnings and errors
  SqlRows rows = {};                             // text is UTF-8, and binary cells are unchanged
};

// One connection, in autocommit mode. Destruction rolls back an open transaction.
class OdbcDriver {
 public:
  // Not connected yet. Fails like read_odbc_installation().
  static Result<std::unique_ptr<OdbcDriver>> create();
  virtual ~OdbcDriver() = default;

  virtual OdbcResult connect(std::string& connection_string) = 0;
  // Stops at the first array that fails in any row. A `timeout` of zero leaves the driver's own.
  virtual OdbcResult execute(OdbcStatement& statement, std::chrono::seconds timeout) = 0;
  virtual void forget_prepared() = 0;
  // For a database that has no statement to start a transaction.
  virtual OdbcResult begin_transaction() = 0;
  virtual OdbcResult end_transaction(bool commit) = 0;
};

}  // namespace holdfast
