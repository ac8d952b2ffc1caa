cmake_minimum_required(VERSION 3.25)
project(holdfast VERSION 0.9.0 LANGUAGES C CXX
        DESCRIPTION "Edge store-and-forward appliance for HTTP and NATS JetStream")

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

option(HOLDFAST_TESTS "Build the tests" ON)
set(HOLDFAST_SANITIZE "" CACHE STRING "Value of -fsanitize= for every target, empty for none")

add_compile_options(-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion
                    $<$<COMPILE_LANGUAGE:CXX>:-Wnon-virtual-dtor$<SEMICOLON>-Woverloaded-virtual> -Werror=unused-result
                    -fstack-protector-strong -fno-strict-aliasing -fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=)
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
  # Files over 2 GiB and 64-bit inode numbers. _TIME_BITS keeps the distribution's default, because libcurl and other
  # libraries have time_t in their interfaces. -Wno-psabi silences notes about compatibility with GCC 6.
  add_compile_definitions(_FILE_OFFSET_BITS=64)
  add_compile_options(-Wno-psabi)
endif()
if(HOLDFAST_SANITIZE)
  add_compile_options(-fsanitize=${HOLDFAST_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${HOLDFAST_SANITIZE})
endif()

# Paths are hashed relative to the source tree, so objects compiled in another clone are reused. Without
# CCACHE_DEPEND, ccache runs the preprocessor a second time for each file that it does not have.
find_program(CCACHE ccache)
if(CCACHE AND NOT DEFINED CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1
      CCACHE_SLOPPINESS=pch_defines,time_macros ${CCACHE})
endif()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(Boost 1.81 REQUIRED CONFIG COMPONENTS json)
find_package(fmt REQUIRED)
find_package(spdlog REQUIRED)
pkg_check_modules(sodium REQUIRED IMPORTED_TARGET libsodium)
pkg_check_modules(libcrypto REQUIRED IMPORTED_TARGET libcrypto)
pkg_check_modules(sqlite3 REQUIRED IMPORTED_TARGET sqlite3)
pkg_check_modules(systemd REQUIRED IMPORTED_TARGET libsystemd)
# libnats ships no usable CMake or pkg-config file in every release we build with.
find_library(NATS_LIBRARY nats REQUIRED)
find_path(NATS_INCLUDE nats/nats.h REQUIRED)
find_path(UTFCPP_INCLUDE utf8cpp/utf8.h REQUIRED)

include(cmake/atomic.cmake)
include(cmake/debug_build.cmake)
include(cmake/features.cmake)
include(cmake/unity.cmake)

# One library per room. An arrow is a PUBLIC link; there is no other way to include a room's headers
# than from the root, and tests/lint/allowed_includes.txt lists the includes that each folder may use.
function(holdfast_room name)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${name}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/(main|absent_features)\\.cc$")
  add_library(holdfast_${name} STATIC ${sources})
  target_include_directories(holdfast_${name} PUBLIC ${CMAKE_SOURCE_DIR})
  # A folder that needs a library of its own finds and links it in its libraries.cmake.
  file(GLOB_RECURSE libraries CONFIGURE_DEPENDS ${name}/libraries.cmake)
  foreach(file ${libraries})
    include(${file})
  endforeach()
  holdfast_compile_in_units(holdfast_${name})
endfunction()

holdfast_room(crypto)
holdfast_optimize(holdfast_crypto)
target_include_directories(holdfast_crypto SYSTEM PRIVATE ${UTFCPP_INCLUDE})
target_link_libraries(holdfast_crypto PRIVATE PkgConfig::sodium PkgConfig::libcrypto)

holdfast_room(spool)
holdfast_optimize(holdfast_spool)
target_include_directories(holdfast_spool SYSTEM PRIVATE ${UTFCPP_INCLUDE})
target_link_libraries(holdfast_spool PUBLIC holdfast_crypto PRIVATE PkgConfig::sqlite3 Boost::headers Boost::json fmt::fmt Threads::Threads)

holdfast_room(forwarder)
holdfast_precompile(holdfast_forwarder)
target_include_directories(holdfast_forwarder SYSTEM PRIVATE ${NATS_INCLUDE})
target_link_libraries(holdfast_forwarder PUBLIC holdfast_spool PRIVATE ${NATS_LIBRARY} Boost::json fmt::fmt Threads::Threads)

holdfast_room(appliance)
holdfast_precompile(holdfast_appliance)
target_compile_definitions(holdfast_appliance PRIVATE HOLDFAST_VERSION="${PROJECT_VERSION}")
add_custom_target(holdfast_commit BYPRODUCTS build_commit.cc VERBATIM
                  COMMAND ${CMAKE_COMMAND} -DSOURCE=${CMAKE_SOURCE_DIR} -DOUTPUT=${CMAKE_BINARY_DIR}/build_commit.cc
                          -P ${CMAKE_SOURCE_DIR}/cmake/commit.cmake)
target_sources(holdfast_appliance PRIVATE ${CMAKE_BINARY_DIR}/build_commit.cc)
target_link_libraries(holdfast_appliance PUBLIC holdfast_forwarder
                      PRIVATE PkgConfig::systemd Boost::headers Boost::json spdlog::spdlog fmt::fmt Threads::Threads)

add_executable(holdfast appliance/cli/main.cc)
holdfast_link_fast_units_first(holdfast holdfast_spool holdfast_forwarder holdfast_appliance)
target_link_libraries(holdfast PRIVATE holdfast_appliance)
holdfast_link_optimized_strings(holdfast)
holdfast_link_quickly(holdfast)

include(GNUInstallDirs)
install(TARGETS holdfast RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})

if(HOLDFAST_TESTS)
  enable_testing()
  add_subdirectory(tests)
elseif(HOLDFAST_ARCH)
  add_subdirectory(tests/interop EXCLUDE_FROM_ALL)
endif()
if(EXISTS ${CMAKE_SOURCE_DIR}/packaging/CMakeLists.txt)
  add_subdirectory(packaging)
endif()
