// The members of std::string, compiled once with optimization for debug builds; see debug_build.cmake.
#include <string>

template class std::basic_string<char>;
