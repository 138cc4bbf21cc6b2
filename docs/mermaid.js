// Renders the book's `mermaid` code blocks as diagrams. A block stays as source text if Mermaid
// cannot be loaded, for example offline.
(() => {
  const blocks = document.querySelectorAll("code.language-mermaid");
  if (blocks.length === 0) return;

  const script = document.createElement("script");
  script.src = "https://cdn.jsdelivr.net/npm/mermaid@13.0.0/dist/mermaid.min.js";
  script.integrity = "sha384-TxQHtmX41zT7+Usuq2Lc2q3Scx8O5jnvSSzQp9Gc4i6ikEsihcZ8gi3eLehP3b5F";
  script.crossOrigin = "anonymous";
  script.onload = async () => {
    mermaid.initialize({ startOnLoad: false, suppressErrorRendering: true });
    for (const [index, block] of blocks.entries()) {
      const { svg } = await mermaid.render(`diagram-${index}`, block.textContent);
      const diagram = document.createElement("div");
      // A white background keeps the diagram readable in the dark themes.
      diagram.style.cssText = "background: white; padding: 1em; text-align: center";
      diagram.innerHTML = svg;
      block.parentElement.replaceWith(diagram);
    }
  };
  document.head.append(script);
})();
