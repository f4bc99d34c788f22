/* SPDX-License-Identifier: Apache-2.0
 *
 * style.c -- the style sheet of the page.
 *
 * On a phone, each row of a table becomes two lines: the name, and the cells below it.  Long
 * names break, and scroll in their own box beyond a few lines, so the page never scrolls
 * sideways.
 *
 * It contains neither '<' nor '&', which would have to be escaped in XML but not in HTML.
 */
#include "lockd/http/page/internal.h"

const char *const page_style[] = {
    ":root{color-scheme:light dark;--back:#f6f7f8;--card:#fff;--text:#1a1d21;--dim:#555c64;"
    "--line:#dde1e5;--link:#0b57a4;--bad:#b3141e;"
    "--healthy:#dff2e3;--on-healthy:#0b4a1d;--weak:#ffe3a3;--on-weak:#452c00;"
    "--down:#b3141e;--on-down:#fff;--neutral:#e2e8f1;--on-neutral:#1d3557}\n"
    "@media(prefers-color-scheme:dark){:root{--back:#101214;--card:#1a1d20;--text:#e6e8eb;"
    "--dim:#a3abb3;--line:#30353a;--link:#8ab4f8;--bad:#ff8a80;"
    "--healthy:#10301a;--on-healthy:#b5e8c2;--weak:#4a3300;--on-weak:#ffdf9c;"
    "--down:#8f0f18;--on-down:#fff;--neutral:#1c2838;--on-neutral:#c9d9ef}}\n",

    "*{box-sizing:border-box}\n"
    "body{margin:0;background:var(--back);color:var(--text);font:16px/1.45 "
    "system-ui,sans-serif;"
    "overflow-wrap:anywhere}\n"
    "header,main,footer{padding:1rem max(1rem,calc(50% - 32rem))}\n"
    "a{color:var(--link)}\n"
    "code{font:.92em ui-monospace,monospace}\n"
    "small{font-size:.85em;color:var(--dim);font-weight:400}\n",

    "header{padding-block:1.25rem}\n"
    "header a,header small{color:inherit}\n"
    "header.healthy{background:var(--healthy);color:var(--on-healthy)}\n"
    "header.weak{background:var(--weak);color:var(--on-weak)}\n"
    "header.down{background:var(--down);color:var(--on-down)}\n"
    "header.neutral{background:var(--neutral);color:var(--on-neutral)}\n"
    "header p{margin:.4rem 0 0}\n"
    "h1{margin:0;font-size:3rem;line-height:1.1}\n"
    "h1 small{display:block;font-size:1.1rem;line-height:1.5}\n"
    ".meaning{font-size:1.35rem;line-height:1.35}\n"
    ".summary::first-letter{text-transform:uppercase}\n"
    ".source{font-size:.9rem}\n"
    ".go{display:inline-block;padding:.6rem 1rem;border:2px solid;border-radius:.4rem;"
    "font-weight:600;text-decoration:none}\n",

    "section{margin:0 0 1rem;padding:1rem;background:var(--card);border:1px solid var(--line);"
    "border-radius:.5rem}\n"
    "h2{margin:0 0 .5rem;font-size:1.1rem}\n"
    "section p{margin:.5rem 0}\n"
    ".findings ul{margin:0;padding:0;list-style:none}\n"
    ".findings li{padding:.5rem 0;border-top:1px solid var(--line)}\n"
    ".findings li:first-child{border:0}\n"
    ".findings code{display:block;margin-top:.3rem;padding:.5rem;background:var(--back);"
    "border-radius:.3rem;user-select:all}\n"
    "li::first-letter{text-transform:uppercase}\n"
    ".quiet{display:flex;justify-content:space-between;gap:1rem;color:var(--dim)}\n"
    ".quiet h2,.quiet p{margin:0;color:var(--text)}\n"
    ".quiet p{white-space:nowrap}\n"
    ".note{border-left:.35rem solid var(--dim)}\n"
    ".more{color:var(--dim)}\n",

    "dl{margin:0}\n"
    "dt{color:var(--dim);font-size:.9rem}\n"
    "dd{margin:0}\n"
    ".figures{display:grid;grid-template-columns:repeat(auto-fit,minmax(9.5rem,1fr));gap:."
    "75rem;"
    "margin-bottom:1rem}\n"
    ".figures div{padding:.75rem 1rem;background:var(--card);border:1px solid var(--line);"
    "border-radius:.5rem}\n"
    ".figures dd{font-size:1.6rem;font-weight:600;line-height:1.3}\n"
    ".counts{columns:18rem;column-gap:2.5rem}\n"
    ".counts div{display:flex;justify-content:space-between;gap:1rem;padding:.3rem 0;"
    "border-bottom:1px solid var(--line);break-inside:avoid}\n"
    ".counts dd{text-align:right}\n",

    "table{width:100%;border-collapse:collapse;table-layout:fixed}\n"
    "th,td{padding:.5rem .75rem .5rem 0;text-align:left;vertical-align:top}\n"
    "thead th{padding-top:0;color:var(--dim);font-size:.9rem;font-weight:400}\n"
    "tbody tr{border-top:1px solid var(--line)}\n"
    "tbody th{font-weight:600}\n"
    "td small,th small{display:block}\n"
    "td .name,th .name{max-height:4.4em}\n"
    "th b{font-weight:400}\n"
    ".bad th b,td strong{color:var(--bad);font-weight:700}\n"
    ".name{display:inline-block;max-width:100%;max-height:7.3em;overflow:auto;"
    "vertical-align:top}\n"
    ".waiter{display:block;margin-top:.25rem;font-size:.85em;line-height:1.35}\n"
    "footer{padding-top:0;color:var(--dim);font-size:.85rem}\n",

    "@media(min-width:40rem){\n"
    ".locks th:first-child,.quotas th:first-child{width:40%}\n"
    ".contacts th:first-child,.replicas th:first-child,.sessions th:first-child{width:34%}\n"
    "}\n"
    "@media(max-width:39.99rem){\n"
    "main{padding:.75rem}\n"
    "section{padding:.75rem}\n"
    ".figures{grid-template-columns:1fr 1fr;gap:.5rem}\n"
    ".figures div{padding:.6rem .75rem}\n"
    "table,thead,tbody{display:block}\n"
    "tr{display:grid;grid-template-columns:1fr 1fr;column-gap:.75rem;padding:.5rem 0}\n"
    "thead tr{padding-top:0}\n"
    ".replicas tr{grid-template-columns:repeat(4,1fr)}\n"
    ".sessions tr,.masters tr{grid-template-columns:repeat(3,1fr)}\n"
    "th,td{padding:0}\n"
    "tr th:first-child{grid-column:1/-1}\n"
    ".contacts tr{grid-template-columns:1fr 1fr}\n"
    ".contacts tr th:first-child,.masters tr th:first-child{grid-column:auto}\n"
    "}\n",

    NULL,
};
