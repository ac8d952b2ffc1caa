# Settings that make a debug build quick to compile and quick enough to test.

# holdfast_precompile(TARGET [HEADER...]): precompiles the library headers that most files use, and the given ones.
# A release cannot share them, because its units have different optimization levels.
function(holdfast_precompile target)
  if(CMAKE_BUILD_TYPE STREQUAL Debug)
    target_precompile_headers(${target} PRIVATE ${holdfast_common_headers} ${ARGN})
    # ccache needs this option.
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>)
  endif()
endfunction()
set(holdfast_common_headers <fmt/format.h> <algorithm> <atomic> <chrono> <condition_variable> <deque> <filesystem>
    <fstream> <functional> <map> <memory> <mutex> <optional> <random> <set> <span> <thread> <variant>)

# -Og compiles a third faster than -O1, which repays its cost only in the code that the crash tests run.
function(holdfast_optimize target)
  if(CMAKE_BUILD_TYPE STREQUAL Debug AND CMAKE_CXX_FLAGS_DEBUG MATCHES "-Og")
    target_compile_options(${target} PRIVATE -O1)
  endif()
endfunction()
