find_package(GTest REQUIRED)
pkg_check_modules(test_sodium REQUIRED IMPORTED_TARGET libsodium)

# With a warm compiler cache, linking the test programs is most of the build.
if(LLD)
  # libstdc++ comes first, or lld takes std::string's members from support objects that need the whole project.
  add_link_options(-fuse-ld=lld $<$<LINK_LANGUAGE:CXX>:-lstdc++>)
endif()

# What several tests share: the simulated file system and clock, processes, real servers.
file(GLOB_RECURSE support CONFIGURE_DEPENDS support/*.cc)
list(FILTER support EXCLUDE REGEX "/test_main\\.cc$")
add_library(holdfast_test_support STATIC ${support})
target_include_directories(holdfast_test_support PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(holdfast_test_support PUBLIC GTest::gtest Boost::json fmt::fmt Threads::Threads PRIVATE PkgConfig::test_sodium)
# Each of these has its own definitions, shares a file-local name with a neighbour, or needs a module that not every user
# of its folder links.
set_source_files_properties(support/paths.cc support/appliance.cc support/net/nats_relay.cc support/net/tcp_relay.cc
                            support/pattern.cc support/servers/nats_server.cc support/servers/swift_server.cc
                            support/servers/wire_upstream.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
holdfast_compile_in_units(holdfast_test_support)
holdfast_precompile(holdfast_test_support <gtest/gtest.h>)
holdfast_optimize(holdfast_test_support)
set(CMAKE_UNITY_BUILD OFF)

# Most test cases take longer to optimize than to run, so they are compiled without optimization and share a
# precompiled header. The product and the support library are optimized.
file(CONFIGURE OUTPUT empty.cc CONTENT "")
add_library(test_headers OBJECT ${CMAKE_CURRENT_BINARY_DIR}/empty.cc)
target_link_libraries(test_headers PRIVATE holdfast_test_support)
target_compile_options(test_headers PRIVATE -O0)
target_precompile_headers(test_headers PRIVATE ${holdfast_common_headers} <gtest/gtest.h> <future>)
function(compile_quickly target)
  target_compile_options(${target} PRIVATE -O0 $<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>)
  target_precompile_headers(${target} REUSE_FROM test_headers)
endfunction()

add_library(test_main OBJECT support/test_main.cc)
target_link_libraries(test_main PUBLIC holdfast_test_support)
compile_quickly(test_main)

# The crash tests spend most of their time allocating keys and running SQLite, which is faster when it is linked
# statically and allocates with mimalloc.
add_library(plain_memory OBJECT support/plain_memory.c)
target_link_libraries(plain_memory PRIVATE PkgConfig::test_sodium PkgConfig::sqlite3)
target_link_options(plain_memory INTERFACE LINKER:--wrap=sodium_malloc,--wrap=sodium_mprotect_readonly,--wrap=sodium_free)
find_library(STATIC_SQLITE libsqlite3.a HINTS ${sqlite3_LIBDIR})
find_library(MIMALLOC mimalloc)
function(link_as_crash_test target)
  if(HOLDFAST_SANITIZE)
    return()
  endif()
  target_link_libraries(${target} PRIVATE plain_memory)
  if(STATIC_SQLITE)
    target_link_libraries(${target} PRIVATE $<LINK_LIBRARY:WHOLE_ARCHIVE,${STATIC_SQLITE}>)
  endif()
  if(MIMALLOC)
    target_link_libraries(${target} PRIVATE ${MIMALLOC})
  endif()
endfunction()

# Preloaded into the program where a test wants a slow medium.
add_library(slow_sync MODULE support/slow_sync.c)
target_compile_options(slow_sync PRIVATE -Wno-pedantic)
target_link_libraries(slow_sync PRIVATE ${CMAKE_DL_LIBS})

# Preloaded into the program where a test stages a device's clock and boots.
add_library(staged_clock MODULE support/staged_clock.c)
target_compile_definitions(staged_clock PRIVATE _GNU_SOURCE)
target_compile_options(staged_clock PRIVATE -Wno-pedantic)
target_link_libraries(staged_clock PRIVATE ${CMAKE_DL_LIBS})

# Between a server and the kernel where a test wants the server's clock to be wrong.
add_executable(with_clock support/with_clock.c)
add_dependencies(holdfast_test_support with_clock)

# An absolute path in a compile command makes ccache miss in another clone, so only this file gets them.
set_property(SOURCE support/paths.cc PROPERTY COMPILE_DEFINITIONS
             HOLDFAST_SOURCE_DIR="${CMAKE_SOURCE_DIR}" HOLDFAST_BUILD_DIR="${CMAKE_BINARY_DIR}"
             HOLDFAST_BINARY="$<TARGET_FILE:holdfast>" HOLDFAST_SLOW_SYNC="$<TARGET_FILE:slow_sync>"
             HOLDFAST_WITH_CLOCK="$<TARGET_FILE:with_clock>")

# What a test of a room may see: its room and those below it.
set(sees_crypto holdfast_spool)
set(sees_spool holdfast_spool)
set(sees_forwarder holdfast_forwarder)
set(sees_house GTest::gtest)

# What needs neither the program nor a server of ours: what the sanitizers are for.
add_custom_target(room_tests)

# The core alone, with only the libraries that it needs.
holdfast_add_core_program(holdfast-core PkgConfig::curl PkgConfig::openssl PkgConfig::prometheus PkgConfig::systemd
                          PkgConfig::zlib PkgConfig::deflate PkgConfig::zstd PkgConfig::snappy ${CCTZ_LIBRARY}
                          Boost::json spdlog::spdlog fmt::fmt Threads::Threads)

include(tiers.cmake)
include(groups.cmake)
find_test_programs()
include(entries.cmake)
find_test_groups()
foreach(group ${test_groups})
  set(room ${module_of_${group}})
  set(sees holdfast_appliance)
  if(DEFINED sees_${room})
    set(sees ${sees_${room}})
  endif()
  add_group_executable(${group})
  target_link_libraries(${group} PRIVATE test_main holdfast_test_support ${sees} PkgConfig::test_sodium)
  holdfast_link_optimized_strings(${group})
  if(room MATCHES "^(integration|identity)$")
    add_dependencies(${group} holdfast holdfast-core slow_sync staged_clock)
  elseif(NOT room STREQUAL house)
    add_dependencies(room_tests ${group})
  endif()
  target_compile_options(${group} PRIVATE -Wno-sign-conversion -Wno-conversion)
  if(has_faults_${group})
    link_as_crash_test(${group})
  endif()
  if(group MATCHES "_crash_test_group$" OR room STREQUAL house)
    holdfast_optimize(${group})
  else()
    compile_quickly(${group})
  endif()
endforeach()

# tidy_test reads the joined sources of every tier.
add_custom_target(joined_tests DEPENDS ${joined_sources})
add_dependencies(${group_of_tidy_test} joined_tests)

add_program_links()
foreach(program ${test_programs})
  add_entries(${program})
endforeach()
add_entry(integration_format_v2_test integration_format_v1_test
          ENVIRONMENT HOLDFAST_FIXTURE=${CMAKE_CURRENT_SOURCE_DIR}/fixtures/format-v2.tar.xz)
add_entry(integration_format_v5_test integration_format_v1_test
          ENVIRONMENT HOLDFAST_FIXTURE=${CMAKE_CURRENT_SOURCE_DIR}/fixtures/nats-0.4.0+b41d1449.tar.xz)

add_test(NAME allowed_includes COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/includes.py)
add_test(NAME feature_sizes COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/features.py)
add_test(NAME test_rules COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/test_rules.py)
add_test(NAME manual_layout COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/manual.py)
add_test(NAME bench_chart COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/bench/chart_test.py)
add_test(NAME reference_pages COMMAND python3 -B ${PROJECT_SOURCE_DIR}/packaging/man/check.py $<TARGET_FILE:holdfast>)
add_test(NAME test_runner COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_runner.sh ${CMAKE_CURRENT_BINARY_DIR})
add_test(NAME mutant_patches COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/mutant_patches.sh)
set(source_checks allowed_includes bench_chart feature_sizes manual_layout mutant_patches test_rules)
set_tests_properties(${source_checks} reference_pages test_runner PROPERTIES LABELS house)
add_to_tier(default ${source_checks})
add_to_tier(default reference_pages NEEDS holdfast)
add_to_tier(extended test_runner NEEDS ${test_groups})

add_subdirectory(clock_sim)
add_subdirectory(delivery_sim)
# Adds the program TEST_mutant_NAME. The caller's mutants/NAME.patch changes one file, whose functions then replace
# those of the product's library.
find_program(PATCH patch REQUIRED)
function(add_mutant_program test name)
  set(patch ${CMAKE_CURRENT_SOURCE_DIR}/mutants/${name}.patch)
  file(STRINGS ${patch} target REGEX "^--- a/")
  string(REPLACE "--- a/" "${CMAKE_SOURCE_DIR}/" source ${target})
  add_custom_command(OUTPUT ${name}.cc DEPENDS ${patch} ${source}
                     COMMAND ${PATCH} --quiet --fuzz=0 -o ${name}.cc ${source} ${patch})
  set(mutant ${test}_mutant_${name})
  add_executable(${mutant} EXCLUDE_FROM_ALL ${CMAKE_CURRENT_BINARY_DIR}/${name}.cc
                 ${CMAKE_SOURCE_DIR}/appliance/cli/main.cc)
  target_link_libraries(${mutant} PRIVATE holdfast_appliance fmt::fmt)
  target_link_options(${mutant} PRIVATE LINKER:--allow-multiple-definition)
  holdfast_link_optimized_strings(${mutant})
endfunction()

add_subdirectory(field)
add_subdirectory(readings)
add_subdirectory(integration/notify)
add_subdirectory(integration/secrets)
add_subdirectory(interop/nats)
add_subdirectory(odbc)
add_subdirectory(fuzz)
add_subdirectory(bench)
add_subdirectory(powercut)
add_subdirectory(identity)
add_subdirectory(packaging)
write_tiers()
