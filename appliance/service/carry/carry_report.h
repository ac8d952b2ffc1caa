// What `holdfast carry load` and `unload` report: counts, named findings, and whether the stick may be removed.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/service/carry/message_scanner.h"
#include "appliance/service/status/status_text.h"
#include "spool/base/result.h"

namespace holdfast {

// A new label begins a new phase.
using CarryProgress = std::function<void(std::string_view label, std::uint64_t done, std::uint64_t total)>;

// In rising order of precedence for the exit code.
enum class CarrySeverity : std::uint8_t { note, temporary, failure, usage };

class CarryReport {
 public:
  // The counts appear in the JSON in this order, even if they are 0.
  explicit CarryReport(std::initializer_list<const char*> counts);

  void count(const std::string& name, std::uint64_t more = 1) { fields_.set(name, fields_[name].count() + more); }
  void set(std::string name, Json value) { fields_.set(std::move(name), std::move(value)); }
  // Findings with the same code and text are added up. `unit` is a singular noun, or empty.
  void add(CarrySeverity severity, std::string code, std::string text, std::uint64_t count = 1, std::string unit = "");
  void add(const Error& error);
  // For a file that is not whole. `damaged` and `truncated` are the codes.
  void add_scan(const std::string& file, const ScanResult& scan, const char* damaged, const char* truncated);
  void set_safe_to_remove() { safe_to_remove_ = true; }

  int exit_code() const;
  Json json() const;

 private:
  struct Entry {
    CarrySeverity severity = CarrySeverity::note;
    std::string code, text, unit;
    std::uint64_t count = 0;
  };

  Json fields_;
  std::vector<Entry> findings_;
  CarrySeverity worst_ = CarrySeverity::note;
  bool safe_to_remove_ = false;
};

}  // namespace holdfast
