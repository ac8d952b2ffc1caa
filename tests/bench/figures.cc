#include "tests/bench/figures.h"

#include <algorithm>
#include <cmath>
#include <cstdio>

#include "appliance/base/json.h"
#include "spool/base/check.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

// Four digits that count.
double rounded(double value) {
  if (value == 0) return 0;
  const double scale = std::pow(10.0, 3 - std::floor(std::log10(std::abs(value))));
  return std::round(value * scale) / scale;
}

double median_at(const std::vector<std::vector<Figure>>& rounds, std::size_t position) {
  std::vector<double> values;
  for (const auto& figures : rounds) values.push_back(figures.at(position).value);
  return median(values);
}

}  // namespace

double seconds_since(Nanoseconds began) {
  return std::chrono::duration<double>(system_clock().monotonic() - began).count();
}

double median(std::vector<double> values) {
  CHECK(!values.empty());
  std::ranges::sort(values);
  const std::size_t half = values.size() / 2;
  return values.size() % 2 == 1 ? values[half] : (values[half - 1] + values[half]) / 2;
}

void report(const std::string& name, double ours, double limit, const std::string& unit) {
  Json line{Json::Fields()};
  line.set("name", name);
  line.set("ours", rounded(ours));
  line.set("limit", rounded(limit));
  line.set("ratio", limit == 0 ? Json() : Json(rounded(ours / limit)));
  line.set("unit", unit);
  std::puts(json_text(line).c_str());
  std::fflush(stdout);
}

Pair alternate(int rounds, const std::function<double()>& ours, const std::function<double()>& limit) {
  std::vector<double> of_ours, of_limit;
  for (int round = 0; round < rounds; ++round) {
    of_ours.push_back(ours());
    of_limit.push_back(limit());
  }
  return {median(of_ours), median(of_limit)};
}

void report_rounds(const Scale& scale, int rounds,
                   const std::function<std::vector<Figure>(const std::string& program)>& round) {
  std::vector<std::vector<Figure>> ours, theirs;
  for (int done = 0; done < rounds; ++done) {
    ours.push_back(round(holdfast_binary()));
    if (!scale.against.empty()) theirs.push_back(round(scale.against));
  }
  for (std::size_t i = 0; i < ours.at(0).size(); ++i) {
    const Figure& figure = ours[0][i];
    report(figure.name, median_at(ours, i), figure.limit, figure.unit);
    if (!theirs.empty()) report(figure.name + "_against", median_at(ours, i), median_at(theirs, i), figure.unit);
  }
}

}  // namespace holdfast
