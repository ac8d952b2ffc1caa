// Recognises a response that is meant for a browser, such as the sign-in page of a proxy or a captive portal. Pure.
#pragma once

#include <string_view>

namespace holdfast {

// `body` may be only the beginning of a response, and may have any bytes.

// Whether it begins with "<!doctype html" or "<html", after any comments and an XML declaration.
bool is_html_document(std::string_view body);

// A wider test, for protocols that never respond with markup or prose. Many frameworks give every response the type
// text/html, so that type alone does not make a page of an empty body, of JSON, or of one word such as "ok".
bool is_web_page(std::string_view content_type, std::string_view body);

}  // namespace holdfast
