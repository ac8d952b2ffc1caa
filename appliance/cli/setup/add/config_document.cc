#include "appliance/cli/setup/add/config_document.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kNowhere = std::string_view::npos;

// After its line feed.
std::size_t end_of_line(std::string_view text, std::size_t at) {
  const std::size_t feed = text.find('\n', at);
  return feed == kNowhere ? text.size() : feed + 1;
}

std::size_t start_of_line(std::string_view text, std::size_t at) {
  return at == 0 ? 0 : text.rfind('\n', at - 1) + 1;
}

// The key or the heading's name with which `text` begins, up to `stop`.
std::string name_before(std::string_view text, const char* stop) {
  std::string name(text.substr(0, text.find_first_of(stop)));
  std::erase_if(name, [](char c) { return std::string_view(" \t[\"'").find(c) != kNowhere; });
  return name;
}

std::size_t count_lines(std::string_view text) {
  return static_cast<std::size_t>(std::ranges::count(text, '\n')) + (text.empty() || text.ends_with('\n') ? 0 : 1);
}

void append_marked_lines(char mark, std::string_view lines, std::string& out) {
  for (std::size_t at = 0; at < lines.size(); at = end_of_line(lines, at))
    out.append(1, mark).append(lines.substr(at, end_of_line(lines, at) - at));
  if (!lines.empty() && !lines.ends_with('\n')) out += "\n\\ No newline at end of file\n";
}

}  // namespace

const ConfigDocument::Entry* ConfigDocument::Section::find(std::string_view key) const {
  const auto found = std::ranges::find(entries, key, &Entry::key);
  return found == entries.end() ? nullptr : &*found;
}

std::string ConfigDocument::Section::text_of(std::string_view key) const {
  const Entry* entry = find(key);
  if (entry == nullptr) return "";
  return entry->value.starts_with('"') ? entry->value.substr(1, entry->value.size() - 2) : entry->value;
}

ConfigDocument::ConfigDocument(std::string text) : text_(std::move(text)), sections_(1) {
  const std::map<std::size_t, WrittenValue> values = written_values(text_);
  std::size_t comment = kNowhere;  // the start of the comment lines directly above
  std::size_t end_before_comment = 0;
  for (std::size_t at = text_.size() - without_bom(text_).size(); at < text_.size();) {
    const std::size_t line = at;
    at = std::min(text_.find_first_not_of(" \t\r", at), text_.size());
    const char first = at < text_.size() ? text_[at] : '\n';
    if (first == '#' && comment == kNowhere) {
      comment = line;
      end_before_comment = sections_.back().end;
    }
    if (first == '[') {
      if (comment != kNowhere) sections_.back().end = end_before_comment;
      Section& section = sections_.emplace_back();
      section.name = name_before(std::string_view(text_).substr(at), "]\n");
      section.lead = std::min(comment, line);
      section.heading = {line, end_of_line(text_, at)};
    }
    const auto value = values.lower_bound(at);
    if (first == '[' || first == '#' || first == '\n' || value == values.end()) {
      at = end_of_line(text_, at);
    } else {
      const std::string_view key = std::string_view(text_).substr(at, text_.rfind('=', value->first) - at);
      at = end_of_line(text_, value->second.written_value.end);
      sections_.back().entries.push_back({value->second, name_before(key, "\n"), {line, at}});
    }
    if (first != '#') comment = kNowhere;
    if (first != '\n') sections_.back().end = at;
  }
}

std::vector<const ConfigDocument::Section*> ConfigDocument::sections(std::string_view name) const {
  std::vector<const Section*> found;
  for (const Section& section : sections_) {
    if (section.name == name) found.push_back(&section);
  }
  return found;
}

std::vector<const ConfigDocument::Section*> ConfigDocument::children(const Section& parent) const {
  std::vector<const Section*> found;
  const std::string prefix = parent.name + '.';
  for (auto next = sections_.begin() + (&parent - sections_.data()) + 1;
       next != sections_.end() && next->name != parent.name; ++next) {
    if (next->name.starts_with(prefix)) found.push_back(&*next);
  }
  return found;
}

bool ConfigDocument::is_inline(std::string_view name) const {
  return sections_.front().find(name) != nullptr;
}

std::string ConfigDocument::lines_of(Span lines) const {
  std::string text = text_.substr(lines.begin, lines.end - lines.begin);
  std::erase(text, '\r');
  return text.ends_with('\n') ? text : text + '\n';
}

void ConfigDocument::insert_lines(std::size_t at, std::string_view text) {
  const std::size_t feed = text_.find('\n');
  const std::string line_end = feed != kNowhere && feed > 0 && text_[feed - 1] == '\r' ? "\r\n" : "\n";
  const auto has_ended_line = [&](const Edit& edit) { return edit.span.begin == at && edit.text.ends_with('\n'); };
  const bool ends_line = at == text_.size() && !text_.ends_with('\n') && std::ranges::none_of(edits_, has_ended_line);
  std::string lines = ends_line ? line_end : "";
  for (const char c : text) lines += c == '\n' ? line_end : std::string(1, c);
  edits_.push_back({{at, at}, std::move(lines)});
}

void ConfigDocument::insert_before(const Section& section, std::string_view text) {
  insert_lines(section.lead, std::string(text.substr(1)) + '\n');
}

void ConfigDocument::insert_after(const Section& section, std::string_view text) {
  const std::vector<const Section*> below = children(section);
  insert_lines((below.empty() ? section : *below.back()).end, text);
}

void ConfigDocument::append(std::string_view text) {
  insert_lines(text_.size(), text);
}

void ConfigDocument::add_to_list(const Entry& entry, const std::string& literal) {
  const bool is_array = entry.value.starts_with('[');
  const Span last = entry.strings.back();
  if (!is_array) edits_.push_back({{last.begin, last.begin}, "["});
  edits_.push_back({{last.end, last.end}, ", " + literal + (is_array ? "" : "]")});
}

void ConfigDocument::replace(Span span, const std::string& literal) {
  edits_.push_back({span, literal});
}

void ConfigDocument::comment_out_lines(Span lines) {
  for (std::size_t at = lines.begin; at < lines.end; at = end_of_line(text_, at)) edits_.push_back({{at, at}, "#"});
}

void ConfigDocument::comment_out(const Section& section) {
  std::vector<const Section*> all = children(section);
  all.push_back(&section);
  for (const Section* one : all) {
    comment_out_lines(one->heading);
    for (const Entry& entry : one->entries) comment_out_lines(entry.lines);
  }
}

void ConfigDocument::remove(const Section& section) {
  const auto is_blank = [&](std::size_t line) {
    return text_.find_first_not_of(" \t\r", line) == text_.find('\n', line);
  };
  std::vector<const Section*> all = children(section);
  all.push_back(&section);
  for (const Section* one : all) {
    // A comment that also touches the section above may belong to that one.
    const std::size_t above = one->lead == 0 ? 0 : start_of_line(text_, one->lead - 1);
    const std::size_t begin = is_blank(above) ? above : one->heading.begin;
    std::size_t end = one->entries.empty() ? one->heading.end : one->entries.back().lines.end;
    while (end < one->end && !is_blank(end)) end = end_of_line(text_, end);
    replace({begin, end}, "");
  }
}

void ConfigDocument::remove_from_list(const Entry& entry, std::size_t index) {
  Span span = entry.strings.at(index);
  const std::size_t before = text_.find_last_not_of(" \t", span.begin - 1);
  const std::size_t after = text_.find_first_not_of(" \t", span.end);
  if (text_[before] == ',') {
    span.begin = before;
  } else if (text_[after] == ',') {
    span.end = text_.find_first_not_of(" \t", after + 1);
  }
  if (text_[before] == '\n' && (text_[span.end] == '\r' || text_[span.end] == '\n'))
    span = {before + 1, end_of_line(text_, span.end)};
  replace(span, "");
}

// An edit within a line follows the lines that are inserted above it.
std::vector<ConfigDocument::Edit> ConfigDocument::sorted_edits() const {
  std::vector<Edit> edits = edits_;
  std::ranges::stable_sort(edits, {},
                           [](const Edit& edit) { return std::pair(edit.span.begin, !edit.text.ends_with('\n')); });
  return edits;
}

std::string ConfigDocument::edited() const {
  std::string text;
  std::size_t done = 0;
  for (const Edit& edit : sorted_edits()) {
    text.append(text_, done, edit.span.begin - done).append(edit.text);
    done = edit.span.end;
  }
  return text.append(text_, done);
}

std::string ConfigDocument::difference() const {
  const std::vector<Edit> edits = sorted_edits();
  const std::string_view text = text_;
  std::string hunks;
  std::size_t added = 0, removed = 0;
  for (auto edit = edits.begin(); edit != edits.end();) {
    const std::size_t begin = start_of_line(text, edit->span.begin);
    std::size_t done = begin, end = begin;
    std::string after;
    for (; edit != edits.end() && start_of_line(text, edit->span.begin) <= end; ++edit) {
      after.append(text.substr(done, edit->span.begin - done)).append(edit->text);
      done = edit->span.end;
      const bool adds_lines = edit->text.ends_with('\n') && start_of_line(text, done) == done;
      end = std::max(end, adds_lines ? done : end_of_line(text, done));
    }
    after.append(text.substr(done, end - done));
    const std::string_view before = text.substr(begin, end - begin);
    const std::size_t above = count_lines(text.substr(0, begin));
    hunks += fmt::format("@@ -{},{} +{},{} @@\n", before.empty() ? above : above + 1, count_lines(before),
                         above + added - removed + 1, count_lines(after));
    append_marked_lines('-', before, hunks);
    append_marked_lines('+', after, hunks);
    added += count_lines(after);
    removed += count_lines(before);
  }
  return hunks;
}

}  // namespace holdfast
